import type { Claims } from "./claim.js";
import type { Job } from "./job.js";
export declare class AwaitedOffsets {
    #private;
    constructor(job: Job, claims: Claims);
    /** Returns the offset for which added partitions wait in a partition. It is 0 if none waits, or if the request fails. */
    of(partition: number): Promise<number>;
}
