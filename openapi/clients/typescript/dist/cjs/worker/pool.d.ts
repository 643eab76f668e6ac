import { Leases } from "./claim.js";
import type { Subscription } from "./job.js";
import { Saver } from "./pool_commits.js";
import { type Holder } from "./pool_partition.js";
export declare class ConcurrentWorker implements Holder {
    #private;
    readonly of: Subscription;
    readonly leases: Leases;
    readonly saver: Saver;
    constructor(of: Subscription, name: string, concurrency: number);
    run(): Promise<void>;
    /** Fills the free places, from one partition after the other. */
    readonly offer: () => void;
    /** Returns 53 bits. Two keys with one hash merely wait for each other. */
    hash(key: string): number;
}
