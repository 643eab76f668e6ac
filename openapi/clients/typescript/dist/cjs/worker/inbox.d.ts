import type { Claims, PartitionLease } from "./claim.js";
import type { Condition } from "./condition.js";
import type { Job } from "./job.js";
import { type RecordPage } from "./pages.js";
export declare class Inbox {
    #private;
    /** How many records to fetch at once. */
    limit: number;
    constructor(job: Job, claims: Claims, condition: Condition);
    get hasPages(): boolean;
    get isClaiming(): boolean;
    /** Claims partitions. A worker that gets one at a time goes on to claim more, if that has only a few records and it keeps up. */
    claim(waitMs: number): Promise<void>;
    /**
     * Reads the pages again that have waited for so long that records may have been erased. If their partitions were given
     * back instead, those whose pages always come during a slow commit would never be handled.
     */
    refresh(): Promise<void>;
    /** Removes and returns the first page that is fresh, and whose partition cannot have gone to another worker. */
    take(): {
        lease: PartitionLease;
        page: RecordPage;
    } | undefined;
    /** Waits for the next records of a partition that has caught up, unless the worker keeps enough of those. */
    keep(lease: PartitionLease, from: number): Promise<void>;
    /** Lets other workers have the partitions that this one is too busy for. */
    releaseAll(): void;
    /** Drops the idle partitions that the worker may no longer keep. */
    reviewKept(): void;
}
