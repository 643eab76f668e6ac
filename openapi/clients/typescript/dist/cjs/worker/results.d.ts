import type { Outgoing } from "../record.js";
import type { PartitionLease } from "./claim.js";
import { type Commits } from "./commit.js";
import type { Job } from "./job.js";
import type { RecordPage } from "./pages.js";
/** A page of one partition, with the results of its handler calls. Its records are removed as they are committed. */
export interface HandlerBatch {
    lease: PartitionLease;
    page: RecordPage;
    /** The results of the records that are handled and not committed yet. `results[i]` belongs to `page.records[i]`. */
    results: Outgoing[][];
    /**
     * The error of the first record that has no entry in `results`. It is wrapped, because anything can be thrown, even undefined.
     */
    failure?: {
        error: unknown;
    };
    /** How often the page's first record has failed. */
    failures: number;
}
/**
 * Commits a round with as few requests as the server's limits allow. If the server refuses the results of a single record, and
 * there is a dead-letter topic, that counts as a failed attempt. Without that topic no retry could help, so the refusal is
 * thrown.
 */
export declare function commitRound(job: Job, commits: Commits, round: HandlerBatch[]): Promise<void>;
/**
 * Commits the first `count` records of a batch, and bisects them after a refusal. If a single record is refused, it throws, and
 * that record is then the batch's first.
 */
export declare function commitInHalves(commits: Commits, batch: HandlerBatch, count: number): Promise<void>;
