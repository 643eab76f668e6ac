import { Leases } from "./leases.js";
import { type Holder } from "./partition.js";
import { Saver } from "./saver.js";
import type { Subscription } from "./subscription.js";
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
