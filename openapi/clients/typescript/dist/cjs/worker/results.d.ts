import type { Outgoing } from "../record.js";
import type { PartitionLease } from "./claim.js";
import { type Commits } from "./commit.js";
import type { Job } from "./job.js";
import type { RecordPage } from "./pages.js";
/** A page on its way through a round. Its records are removed as they are committed. */
export interface HandlerBatch {
    lease: PartitionLease;
    page: RecordPage;
    /** Of each record that is done and not committed. */
    results: Outgoing[][];
    /** Why the record after those has failed. Anything can be thrown, even undefined. */
    failure?: {
        error: unknown;
    };
    /** How often the page's first record has failed. */
    failures: number;
}
/**
 * Commits a round with as few requests as the server's limits allow. If it refuses the results of a single record, that is
 * a failed attempt where dead letters are kept. Otherwise no retry could help, and the refusal is thrown.
 */
export declare function commitRound(job: Job, commits: Commits, round: HandlerBatch[]): Promise<void>;
/** Commits the first `count` records of a turn. It throws the refusal of a single record, which is then the first. */
export declare function commitInHalves(commits: Commits, batch: HandlerBatch, count: number): Promise<void>;
