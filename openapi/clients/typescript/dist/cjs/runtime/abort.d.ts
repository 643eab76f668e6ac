/** Aborts a controller, and keeps the reason for `reasonOf`. */
export declare function abort(controller: AbortController, reason: unknown): void;
/** Returns why a signal was aborted, or undefined if it was not. Each call returns the same object. */
export declare function reasonOf(signal: AbortSignal | undefined): unknown;
export declare function throwIfAborted(signal: AbortSignal | undefined): void;
/**
 * Calls `listener` when a signal is aborted, or at once if it already is. The returned function removes the listener.
 *
 * Each signal gets only one real event listener. In Node.js, more than ten cause a warning, and AbortSignal.any leaks memory for
 * as long as the signal lives.
 */
export declare function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void;
