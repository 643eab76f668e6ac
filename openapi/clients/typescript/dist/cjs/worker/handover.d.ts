import type { Claims } from "./claim.js";
import type { PoolPartition } from "./pool_partition.js";
export declare class Handover {
    #private;
    constructor(claims: Claims);
    /** Notes how long a call of the handler has taken. */
    noteCall(ms: number): void;
    /**
     * Begins to drain a partition whose time slice has ended, or cancels a drain. `held` lists the worker's partitions. `canSpare`
     * says that the others have enough waiting records to keep the worker busy, and ends the time slice early.
     */
    review(partition: PoolPartition, held: PoolPartition[], canSpare: boolean): void;
}
