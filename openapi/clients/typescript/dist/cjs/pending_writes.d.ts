import type { SendBuffer } from "./producer/buffer.js";
export declare class PendingWrites {
    #private;
    constructor(buffer: SendBuffer);
    /**
     * Calls a transaction's function with `fill`, and then runs `write` as `track` does. The transaction is pending only from then on,
     * because its function may itself be waiting for a worker or a flush.
     */
    trackTransaction<Filled, T>(fill: () => Promise<Filled>, write: (filled: Filled) => Promise<T>): Promise<T>;
    /** Runs an append or a transaction, and counts it as pending meanwhile. */
    track<T>(write: () => Promise<T>): Promise<T>;
    /**
     * Waits until the appends and transactions that have begun so far have ended, and the runtime has reported their unhandled
     * rejections. It needs no timer, so it also works with a test's fake timers.
     */
    waitForRequests(): Promise<void>;
    /** True if a commit must call `wait` first. */
    get needsWait(): boolean;
    /** Waits until the writes that have begun so far have ended, and the runtime has reported their unhandled rejections. */
    wait(): Promise<void>;
}
