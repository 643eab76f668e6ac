import type { Claims, PartitionLease } from "./claim.js";
import type { CommitRequests, PartitionCommit } from "./commit_requests.js";
export declare const renewalOf: (lease: PartitionLease) => PartitionCommit;
export declare class Renewals {
    #private;
    constructor(claims: Claims, requests: CommitRequests, leaseMs: number);
    close(): Promise<void>;
    /** Returns the renewals that are worth adding to a request. */
    dueSoon(): PartitionCommit[];
}
