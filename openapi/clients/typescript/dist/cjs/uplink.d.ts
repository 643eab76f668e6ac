export declare class Uplink {
    #private;
    constructor(giveUpAfter: number);
    /** Tells whether an upload that could as well go later would leave half of the room to the others. */
    canSpare(bytes: number): boolean;
    /** Calls `send` when there is room for a body, or when the signal is aborted. */
    carry<T>(body: string, signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T>;
}
