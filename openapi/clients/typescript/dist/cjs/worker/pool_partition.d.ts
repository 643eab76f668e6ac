import { type Claims, type LeaseGrant, type PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import { PageCache } from "./pages.js";
import type { CommitSource, PoolCommitter } from "./pool_commits.js";
import { Window } from "./window.js";
/** What a partition needs from the worker that holds it. */
export interface PoolContext {
    job: Job;
    claims: Claims;
    committer: PoolCommitter;
    /** Says that a record may be ready to start. */
    startReadyCalls(): void;
    /** Returns a number that stands for a record key. */
    hash(key: string): number;
}
/** An attempt that is under way. */
export interface Call {
    /** What it blocks: the hash of its key, or else its offset as a negative number. */
    id: string | number;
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
    /** When it was claimed, until its first call begins. */
    unstartedSince: number | undefined;
    uncommitted: number;
    committedAt: number;
    /** It starts nothing more, and is given back when its calls have ended. */
    draining: boolean;
    constructor(pool: PoolContext, { lease, claim, atEnd }: LeaseGrant, oldCalls: Call[]);
    get leaving(): boolean;
    /** It has no open record, and none to read. */
    get idle(): boolean;
    /** It has work, and goes on with it. */
    get active(): boolean;
    /** All of its open records wait for others, and it looks for one that can start. */
    get readsPastRun(): boolean;
    /** Holds the partition until it is given back, and its calls have ended. */
    run(): Promise<void>;
    /** Starts an attempt if a record is ready for one. */
    start(mayRetry: boolean): Call | undefined;
    /** Begins a drain, or calls it off. */
    drain(draining: boolean): void;
    /** Starts nothing more, and gives the partition back when its calls have ended. */
    leave(): void;
    reportTrimmed(): void;
}
