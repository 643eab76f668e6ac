/** A worker releases the partitions that it keeps when it has had no record for so long. */
export declare const keepMs = 5000;
/** A worker that has been busy for so long leaves its other partitions to other workers. */
export declare const busyMs = 250;
/** Up to so many partitions, a slow handler claims one at a time, so that other workers get their share. */
export declare const fewPartitions = 64;
export declare class ClaimPolicy {
    #private;
    /** How many idle partitions this worker may keep. */
    readonly maxKept: number;
    /** The `workers` of one program share the number of partitions that it may keep. */
    constructor(maxKeptByProgram: number, workers: number);
    /** Returns as many partitions as the handler gets through in about the time that another claim would take. */
    partitionsToClaim(now: number, freePlaces: number): number;
    keepsIdlePartitions(now: number): boolean;
    /** The `maxBytes` of the next claim. */
    get maxBytes(): number;
    /** Tells whether a response may have had no room for the next record. */
    isNearlyFull(chars: number): boolean;
    /**
     * Lets claims grow while they bring all records and each waits for a slow write, or the worker falls behind. A late or
     * failed claim undoes that, because on a slow network a large response could outlast its leases.
     */
    noteResponse(now: number, chars: number, wasPrompt: boolean): void;
    noteClaimSent(): void;
    /** Notes the partitions that a claim has brought, and how many the worker now holds. */
    noteClaimed(now: number, partitions: number[], held: number): void;
    /** Notes how long a serial worker's handler took for a page. */
    notePage(now: number, partition: number, ms: number): void;
    /** Notes how long a call of a concurrent worker took. The calls of a page run in parallel, so each counts as a page. */
    noteConcurrentCall(ms: number): void;
    /** Notes that a call has taken `busyMs`. */
    noteSlowCall(): void;
    /** Notes how long a successful commit or transaction took. */
    noteWrite(now: number, ms: number): void;
}
