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
    /**
     * Claims partitions, and adds their pages. If claims bring only one partition each, this one has only a few records, and the
     * worker keeps up, it then starts several more claims in parallel.
     */
    claim(waitMs: number): Promise<void>;
    /**
     * Refetches the pages that have waited for so long that their records may have been erased. If their partitions were released
     * instead, a partition whose pages always arrive during a slow commit would never be handled.
     */
    refresh(): Promise<void>;
    /** Removes and returns the first page that is fresh, and whose partition cannot have gone to another worker. */
    take(): {
        lease: PartitionLease;
        page: RecordPage;
    } | undefined;
    /** Keeps a partition that has caught up, and waits for its next records. It drops the lease if the worker keeps enough already. */
    keep(lease: PartitionLease, from: number): Promise<void>;
    /** Lets other workers have the partitions that this one is too busy for. */
    releaseAll(): void;
    /** Drops the idle partitions that the worker may no longer keep. */
    reviewKept(): void;
}
