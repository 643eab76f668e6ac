import { OncelogError } from "../errors.js";
import type { Outgoing } from "../record.js";
import { type Claims, type PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import { type Progress } from "./ranges.js";
/** One partition's entry in a commit request. It stores the consumer's position, and renews the lease. */
export interface PartitionCommit extends Progress {
    lease: PartitionLease;
}
/** A commit that is stored in one transaction with results or dead letters. */
export interface CommitWithRecords extends PartitionCommit {
    records: Outgoing[];
}
/** Returns the index of the commit for which the server has refused a transaction. */
export declare function blamedCommit(error: unknown): number | undefined;
/** Like Promise.all, but it throws only after all have ended, so that no lease is released during its commit. */
export declare function finishAll(commits: Promise<void>[]): Promise<void>;
export declare class Commits {
    #private;
    constructor(job: Job, claims: Claims);
    /** Ends the renewals. */
    close(): Promise<void>;
    /**
     * Commits progress, and renews the worker's other leases in the same request if they will soon need that. Afterwards, each
     * lease has either its new progress in `committed`, or is `lost`.
     */
    commit(commits: PartitionCommit[]): Promise<void>;
    /**
     * Marks the fenced leases of a refused transaction as lost. Returns false if the refusal has another cause.
     *
     * The server names only the first fenced lease, but a seek or a delayed claim can end hundreds, and each would cost another
     * refusal. So when `refusals`, the number of refusals in a row, reaches two, this asks the server about all leases.
     */
    endFencedLeases(sent: {
        lease: PartitionLease;
    }[], refusal: OncelogError, refusals: number): Promise<boolean>;
    /**
     * Stores records with their commits, all or nothing. It returns undefined on success. If a new claim would fix the failure, it
     * returns the error, and otherwise it throws the error.
     */
    transact(entries: CommitWithRecords[]): Promise<Error | undefined>;
    /**
     * Asks the server whether an offset is committed as done. If the lease has ended, or the server's position is unknown, this
     * marks the lease as lost and returns false.
     */
    isDone(lease: PartitionLease, offset: number): Promise<boolean>;
}
