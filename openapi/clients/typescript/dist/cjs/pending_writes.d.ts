import type { SendBuffer } from "./producer/buffer.js";
export declare class PendingWrites {
    #private;
    constructor(buffer: SendBuffer);
    /** Runs an append or a transaction, and counts it as pending meanwhile. */
    track<T>(write: () => Promise<T>): Promise<T>;
    /** Notes that an append or a transaction has failed, so that no commit overtakes its unhandled rejection. */
    noteFailure(): void;
    /** True if a commit must call `wait` first. */
    get needsWait(): boolean;
    /** Waits until the writes that have begun so far have ended, and the runtime has reported their unhandled rejections. */
    wait(): Promise<void>;
}
