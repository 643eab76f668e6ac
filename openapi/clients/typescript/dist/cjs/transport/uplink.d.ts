export declare class Uplink {
    #private;
    constructor(giveUpAfter: number);
    /** Tells whether an optional upload, which could also be sent later, would leave half of its budget to other uploads. */
    canSpare(bytes: number): boolean;
    /** Calls `send` when the upload may start, or when the signal is aborted. */
    carry<T>(path: string, body: string, signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T>;
}
