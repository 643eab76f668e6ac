/**
 * Write to and read from oncelog, a log that never stores a record twice, even after retries.
 * A value is a string, a Uint8Array, or anything that can be JSON. When you read it, it has the same type.
 */
export { Client } from "./client.js";
export { OncelogError } from "./errors.js";
