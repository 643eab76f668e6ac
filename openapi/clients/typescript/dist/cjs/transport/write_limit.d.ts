export declare class WriteLimit {
    #private;
    constructor(giveUpAfter: number);
    /** Calls `send` once fewer than `#maxWrites` others are in flight, or when the signal is aborted. */
    run<T>(signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T>;
}
