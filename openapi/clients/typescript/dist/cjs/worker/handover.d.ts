import type { Leases } from "./claim.js";
import type { Partition } from "./pool_partition.js";
export declare class Turns {
    #private;
    constructor(leases: Leases);
    noteCall(ms: number): void;
    /** Begins a partition's drain if it is time for one, or calls it off. `canSpare` ends its turn early. */
    review(partition: Partition, held: Partition[], canSpare: boolean): void;
}
