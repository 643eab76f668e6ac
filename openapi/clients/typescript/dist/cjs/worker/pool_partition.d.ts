import { type Claims, type LeaseGrant, type PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import type { Offers } from "./offers.js";
import { PageCache } from "./pages.js";
import type { CommitSource, PoolCommitter } from "./pool_commits.js";
import type { AwaitedOffsets } from "./pool_growth.js";
import { Window } from "./window.js";
/** What a partition needs from its worker's dispatcher. */
export interface PoolContext {
    job: Job;
    claims: Claims;
    committer: PoolCommitter;
    offers: Offers;
    awaitedOffsets: AwaitedOffsets;
    /** Starts calls if there are free permits. A partition calls it whenever a record may have become ready. */
    startReadyCalls(): void;
    /** Hashes a record key. */
    hash(key: string): number;
}
/** A handler call in flight. */
export interface Call {
    /** Calls with the same id must not overlap. It is the hash of the record key, or without a key the offset as a negative number. */
    id: string | number;
    /** True if the record has failed before. */
    retry: boolean;
    began: number;
    ended: Promise<void>;
}
export declare class PoolPartition implements CommitSource {
    #private;
    readonly lease: PartitionLease;
    readonly window: Window;
    readonly pages: PageCache;
    readonly calls: Set<Call>;
    /** When the partition was claimed. It is undefined once its first call has begun. */
    unstartedSince: number | undefined;
    uncommitted: number;
    committedAt: number;
    /** If true, the partition starts no more calls, and is released when its running calls have ended. */
    draining: boolean;
    constructor(pool: PoolContext, { lease, claim, atEnd }: LeaseGrant, oldCalls: Call[]);
    get leaving(): boolean;
    /** True if the partition has no open record, and none to read. */
    get idle(): boolean;
    /** True if the partition has work, and is neither being drained nor released. */
    get active(): boolean;
    /**
     * True if no open record is ready, and the partition is reading ahead to find one that is. That happens in a long run of
     * records with the same key, because each waits for the one before it.
     */
    get readsPastRun(): boolean;
    /** Works on the partition until it is released, and its calls have ended. */
    run(): Promise<void>;
    /**
     * Starts a handler call if a record is ready for one. Unless `mayRetry` is true, it considers only records that have not
     * failed.
     */
    start(mayRetry: boolean): Call | undefined;
    /** Sets `draining`, which begins or cancels a drain. handover.ts decides when to do that. */
    drain(draining: boolean): void;
    /** Starts no more calls, and releases the partition when its running calls have ended. Unlike a drain, this cannot be cancelled. */
    leave(): void;
    reportTrimmed(): void;
}
