import { OncelogError } from "../errors.js";
import { type Claims, type PartitionLease } from "./claim.js";
import { type CommitWithRecords, type PartitionCommit } from "./commit_requests.js";
import type { Job } from "./job.js";
import { Offers } from "./offers.js";
/** Like Promise.all, but it throws only after all have ended, so that no lease is released during its commit. */
export declare function finishAll(commits: Promise<void>[]): Promise<void>;
export declare class Commits {
    #private;
    readonly offers: Offers;
    constructor(job: Job, claims: Claims);
    /** Ends the offers and the renewals. */
    close(): Promise<void>;
    /**
     * Commits progress, and renews the worker's other leases in the same request if they will soon need that. Afterwards, each
     * lease has either its new progress in `committed`, or is `lost`.
     */
    commit(commits: PartitionCommit[]): Promise<void>;
    /** Stores records with their commits, all or nothing. It returns undefined on success, or the error of a recoverable failure. */
    transact(entries: CommitWithRecords[]): Promise<Error | undefined>;
    /** See `CommitRequests.endFencedLeases`. */
    endFencedLeases(sent: {
        lease: PartitionLease;
    }[], refusal: OncelogError, refusals: number): Promise<boolean>;
    /**
     * Asks the server whether an offset is committed as done. If the lease has ended, or the server's position is unknown, this
     * marks the lease as lost and returns false.
     */
    isDone(lease: PartitionLease, offset: number): Promise<boolean>;
}
