import type { Claims, PartitionLease } from "./claim.js";
import type { CommitRequests } from "./commit_requests.js";
import type { Job } from "./job.js";
/** The offers of one worker. */
export declare class Offers {
    #private;
    constructor(job: Job, claims: Claims, requests: CommitRequests);
    /** Call it only after the worker has stopped. */
    close(): Promise<void>;
    /** Offers a lease soon, if the program is unproven. None of the lease's calls may be running. */
    offer(lease: PartitionLease): void;
    /**
     * Withdraws a lease's offer. Afterwards the handler may be called, unless the lease is lost or the worker has stopped. It returns
     * undefined if there is nothing to wait for.
     */
    withdraw(lease: PartitionLease): Promise<void> | undefined;
}
