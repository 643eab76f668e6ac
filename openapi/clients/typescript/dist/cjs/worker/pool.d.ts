import { Claims } from "./claim.js";
import type { Job } from "./job.js";
import type { Offers } from "./offers.js";
import { PoolCommitter } from "./pool_commits.js";
import { AwaitedOffsets } from "./pool_growth.js";
import { type PoolContext } from "./pool_partition.js";
export declare class PoolDispatcher implements PoolContext {
    #private;
    readonly job: Job;
    readonly claims: Claims;
    readonly committer: PoolCommitter;
    readonly offers: Offers;
    readonly awaitedOffsets: AwaitedOffsets;
    constructor(job: Job, name: string, concurrency: number);
    run(): Promise<void>;
    /** Hands out the free permits round-robin to the partitions that have a record ready, and starts those calls. */
    readonly startReadyCalls: () => void;
    /** Returns a 53-bit hash of a record key. If two keys collide, their records merely wait for each other. */
    hash(key: string): number;
}
