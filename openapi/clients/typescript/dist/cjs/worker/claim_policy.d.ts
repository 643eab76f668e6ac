/** A worker releases the idle partitions that it keeps once it has had no record for this long. */
export declare const keepMs = 5000;
/** A worker that has been busy for this long leaves its other partitions to other workers. */
export declare const busyMs = 250;
/**
 * A topic with up to this many partitions counts as small. In such a topic, a worker with a slow handler usually claims one
 * partition at a time, so that other workers get some too.
 */
export declare const fewPartitions = 64;
/** The fields of a claim that limit its partitions and its records. */
export interface ClaimSize {
    maxPartitions: number;
    limit: number;
}
export interface PolicyParameters {
    /** How many idle partitions the program may keep. That number is divided among its `workers`. */
    maxKeptByProgram: number;
    workers: number;
    /** The usual size limit for the response to a claim. */
    minClaimBytes?: number;
    writeTimes?: WriteTimes;
    /** True for a worker with a concurrency of 1 whose server keeps its records in Kafka. See `noteWrite`. */
    isSerialOnGateway?: boolean | undefined;
}
/**
 * The durations of recent commits and transactions. A program's workers share them, because they also share the event loop.
 * Otherwise a worker whose few writes all waited behind those of the others would mistake a fast server for a slow one.
 */
export declare class WriteTimes {
    #private;
    /** Whether writes were fast at the time of the last one, however long ago that was. */
    get wereFast(): boolean;
    add(now: number, ms: number): void;
    /** Returns the duration of the fastest recent write. The others say less, because a busy worker is late to see its responses. */
    fastestMs(now: number): number;
}
export declare class ClaimPolicy {
    #private;
    /** How many idle partitions this worker may keep. */
    readonly maxKept: number;
    constructor({ maxKeptByProgram, workers, minClaimBytes, writeTimes, isSerialOnGateway }: PolicyParameters);
    /**
     * Returns how many partitions the next claim asks for, and how many records in all of them together.
     *
     * The claim is usually sized by the handler's speed. If that would leave permits unused, the worker asks for one partition and
     * one record for each free permit. The limit on records leaves the rest of a burst to other workers.
     */
    planClaim(now: number, freePermits: number, maxRecords: number): ClaimSize;
    /**
     * Tells whether a concurrent worker with a backlog should release partitions from a wide claim sooner than usual. In a small
     * topic, that claim may have taken all partitions, and left none for other workers.
     */
    sharesBacklogEarly(): boolean;
    /** Returns the number of partitions whose pages the handler can finish in about the time that another claim would take. */
    partitionsForHandlerSpeed(now: number, freePermits: number): number;
    keepsIdlePartitions(now: number): boolean;
    /**
     * Returns the size limit for the response to a claim.
     *
     * A worker that keeps no partitions gets all its records through claims. If writes are slow, it can make only a few claims a
     * second, and would fall behind with the usual limit. It then asks for twice the size that has arrived promptly before.
     */
    maxBytes(now: number): number;
    /** Tells whether a response may have had no space for the next record. */
    isNearlyFull(now: number, chars: number): boolean;
    /** A late or failed claim resets `maxBytes`, because on a slow network a large response could outlast its leases. */
    noteResponse(chars: number, wasPrompt: boolean): void;
    /** Notes how much a claim has brought, as an estimate for the next one. */
    noteContents(partitions: number, records: number, chars: number): void;
    noteClaimSent(): void;
    /** Notes the partitions that a claim has brought, and how many the worker now holds. */
    noteClaimed(now: number, partitions: number[], held: number): void;
    /** Notes how long a serial worker's handler took for a page. */
    notePage(now: number, partition: number, ms: number): void;
    /** Notes how long the handler took for a page. A concurrent worker's calls run in parallel, so each counts as a page. */
    noteHandlerTime(ms: number): void;
    /**
     * Notes how long a successful commit or transaction took.
     *
     * For a serial worker, a gateway's writes always count as slow. A gateway makes a consumer's writes one at a time. With nearby
     * brokers, they can take just under `fastWriteMs`. If they counted as fast, the worker would write as often as it does to a local
     * disk, and get less done than with slower brokers.
     *
     * A concurrent worker uses the real durations, because it would otherwise make wide claims, and take most of a burst from other
     * programs.
     */
    noteWrite(now: number, ms: number): void;
}
