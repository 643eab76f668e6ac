/** Aborts a controller, and keeps the reason for `reasonOf`. */
export declare function abort(controller: AbortController, reason: unknown): void;
/** Returns why a signal was aborted, or undefined if it was not. Each call returns the same object. */
export declare function reasonOf(signal: AbortSignal | undefined): unknown;
export declare function throwIfAborted(signal: AbortSignal | undefined): void;
/**
 * Calls `listener` when a signal is aborted, or at once if it is, unless the returned function is called first.
 * In Node.js, AbortSignal.any leaks memory for as long as the signal lives, and more than ten listeners cause a
 * warning. So each signal gets only one.
 */
export declare function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void;
