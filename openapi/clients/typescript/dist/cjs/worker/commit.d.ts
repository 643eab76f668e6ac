import { OncelogError } from "../errors.js";
import type { Outgoing } from "../record.js";
import { type Claims, type PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import { type Progress } from "./ranges.js";
/** What to commit for a lease. */
export interface PartitionCommit extends Progress {
    lease: PartitionLease;
}
/** A move that is stored together with results or dead letters. */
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
    /** Commits progress, and renews other leases with it. Afterwards, each lease has `saved` its move, or is `lost`. */
    commit(commits: PartitionCommit[]): Promise<void>;
    /**
     * Ends the leases that a refused transaction shows to be fenced, and returns false if there is none. The server names only
     * the first, but a seek or a late claim can end hundreds. So after the second of several `refusals`, it looks them all up.
     */
    endFencedLeases(sent: {
        lease: PartitionLease;
    }[], refusal: OncelogError, refusals: number): Promise<boolean>;
    /** Stores records with their commits, all or nothing. Returns an error that a new claim would fix, and throws any other. */
    transact(entries: CommitWithRecords[]): Promise<Error | undefined>;
    /** Asks the server whether a transaction has finished an offset. If the lease has ended, it is lost afterwards. */
    isDone(lease: PartitionLease, offset: number): Promise<boolean>;
}
