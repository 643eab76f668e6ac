import { OncelogError } from "../errors.js";
import type { Outgoing } from "../record.js";
import type { Claims, PartitionLease } from "./claim.js";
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
export declare class CommitRequests {
    #private;
    constructor(job: Job, claims: Claims);
    /** Commits one partition. */
    sendAlone(commit: PartitionCommit, deadline: number, signal: AbortSignal): Promise<void>;
    /**
     * Commits several partitions with each request. After a refusal, it sends them again without the commit that is to blame.
     * Returns the commits that have to be sent alone. All others are stored, or their leases are lost.
     */
    sendTogether(commits: PartitionCommit[], deadline: number, signal: AbortSignal): Promise<PartitionCommit[]>;
    /** Stores records with their commits, all or nothing. It retries until it has a final response, or `signal` is aborted. */
    sendWithRecords(entries: CommitWithRecords[], signal: AbortSignal): Promise<void>;
    /**
     * Marks the fenced leases of a refused transaction as lost. Returns false if the refusal has another cause.
     *
     * The server names only the first fenced lease, but a seek or a delayed claim can end hundreds, and each would cost another
     * refusal. So when `refusals`, the number of refusals in a row, reaches two, this asks the server about all leases.
     */
    endFencedLeases(sent: {
        lease: PartitionLease;
    }[], refusal: OncelogError, refusals: number): Promise<boolean>;
}
