import { Claims } from "./claim.js";
import type { Job } from "./job.js";
import { PoolCommitter } from "./pool_commits.js";
import { type PoolContext } from "./pool_partition.js";
export declare class PoolDispatcher implements PoolContext {
    #private;
    readonly job: Job;
    readonly claims: Claims;
    readonly committer: PoolCommitter;
    constructor(job: Job, name: string, concurrency: number);
    run(): Promise<void>;
    /** Fills the free places, from one partition after the other. */
    readonly startReadyCalls: () => void;
    /** Returns 53 bits. Two keys with one hash merely wait for each other. */
    hash(key: string): number;
}
