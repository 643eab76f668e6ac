import type { Claims } from "./claim.js";
import type { PoolPartition } from "./pool_partition.js";
export declare class Handover {
    #private;
    constructor(claims: Claims);
    noteCall(ms: number): void;
    /** Begins a partition's drain if it is time for one, or calls it off. `canSpare` ends its turn early. */
    review(partition: PoolPartition, held: PoolPartition[], canSpare: boolean): void;
}
