import type { Claims, PartitionLease } from "./claim.js";
import type { Condition } from "./condition.js";
import type { Job } from "./job.js";
import { type RecordPage } from "./pages.js";
export declare class Inbox {
    #private;
    /** How many records to fetch at once. `Round` (round.ts) adapts it to the number that the handler gets through. */
    limit: number;
    constructor(job: Job, claims: Claims, condition: Condition);
    get hasPages(): boolean;
    get isClaiming(): boolean;
    /**
     * Claims partitions, and adds their pages. It then starts more claims in parallel if three things hold: this claim has brought
     * all records of its partition, the worker keeps up, and the policy allows only one partition for each claim.
     */
    claim(waitMs: number): Promise<void>;
    /**
     * Refetches the pages that have waited for so long that their records may have been erased. Releasing their partitions would
     * also avoid those records. But a partition whose pages always arrive during a slow commit would then never be handled.
     */
    refresh(): Promise<void>;
    /**
     * Removes and returns the first page that is not stale. On the way, it drops partitions whose leases are lost or about to
     * expire, because those may have gone to another worker.
     */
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
