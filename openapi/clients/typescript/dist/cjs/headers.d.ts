/**
 * Returns the string that makes fetch send the given UTF-8 in a header. With other bytes, an idempotency key would become
 * another key, and the server would store a retry from another runtime again.
 */
export declare function headerValue(utf8: Uint8Array): string;
