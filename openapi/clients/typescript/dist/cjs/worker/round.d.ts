import { type ClaimPolicy } from "./claim_policy.js";
import type { Inbox } from "./inbox.js";
import type { Job } from "./job.js";
import type { HandlerBatch } from "./results.js";
/** A round ends after so much time, or so many results. Then its work is committed, and other partitions get their turn. */
export declare const roundMs = 1000;
/** Commits the calls before a slow one, which is in the `current` turn. It takes over the `finished` turns. */
type CommitEarly = (finished: HandlerBatch[], current: HandlerBatch) => Promise<void>;
export declare class Round {
    #private;
    constructor(job: Job, policy: ClaimPolicy, inbox: Inbox, commitEarly: CommitEarly);
    /** Handles the pages that `next` returns. Returns the turns that have yet to be committed. */
    run(next: () => HandlerBatch | undefined): Promise<HandlerBatch[]>;
}
export {};
