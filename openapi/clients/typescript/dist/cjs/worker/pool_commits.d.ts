import type { Outgoing } from "../record.js";
import type { PartitionLease } from "./claim.js";
import type { Commits } from "./commit.js";
import type { Job } from "./job.js";
import type { Window } from "./window.js";
/** A partition whose progress is committed. */
export interface CommitSource {
    readonly lease: PartitionLease;
    readonly window: Window;
    /** The number of records that are done and not committed. */
    uncommitted: number;
    /** When its progress was last committed. */
    committedAt: number;
}
export declare class PoolCommitter {
    #private;
    constructor(job: Job, commits: Commits, onCommitted: () => void);
    /** True if more dead letters wait than a few transactions can take. They hold their records' content, so they must not pile up. */
    get isBehind(): boolean;
    /** Ends the commit loop. Call it only when no partition waits for a commit any more. */
    close(): Promise<void>;
    /** Commits a partition's progress after a short delay. */
    commitSoon(source: CommitSource): void;
    /** Commits a partition's progress without that delay. */
    commitNow(source: CommitSource): void;
    /** Like `commitNow`, but waits for the commit. */
    commitAndWait(source: CommitSource): Promise<void>;
    /**
     * Stores the dead letter of a record, and marks its offset as done. Returns false if the record must still count as unfinished.
     */
    storeDeadLetter(source: CommitSource, offset: number, variants: Outgoing[]): Promise<boolean>;
}
