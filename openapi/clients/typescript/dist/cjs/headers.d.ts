/**
 * Returns the string that makes fetch send the given UTF-8 in a header. With other bytes, an idempotency key would become
 * another key, and the server would store a retry from another runtime again.
 */
export declare function headerValue(utf8: Uint8Array): string;
/**
 * Returns the preference that repeats an idempotency key in percent-encoding, or undefined if the key is ASCII. The server prefers
 * this copy, because Safari and some versions of Bun change a header that is not ASCII.
 */
export declare function keyPreference(utf8: Uint8Array): string | undefined;
