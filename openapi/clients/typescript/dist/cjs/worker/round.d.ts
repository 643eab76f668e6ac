import { type ClaimPolicy } from "./claim_policy.js";
import type { Inbox } from "./inbox.js";
import type { Job } from "./job.js";
import type { HandlerBatch } from "./results.js";
/**
 * A round ends after this time, or when the JSON text of its results is longer than `roundChars`. Its work is then committed, and
 * other partitions are served.
 */
export declare const roundMs = 1000;
/**
 * Commits the calls that have ended, while a slow call of the `current` batch is still running. It takes over the `finished`
 * batches, which `run` then does not return.
 */
type CommitEarly = (finished: HandlerBatch[], current: HandlerBatch) => Promise<void>;
export declare class Round {
    #private;
    constructor(job: Job, policy: ClaimPolicy, inbox: Inbox, commitEarly: CommitEarly);
    /** Handles the batches that `next` returns, until the round ends. Returns those that have yet to be committed. */
    run(next: () => HandlerBatch | undefined): Promise<HandlerBatch[]>;
}
export {};
