import { type ClaimPolicy } from "./claim_policy.js";
import type { Inbox } from "./inbox.js";
import type { Subscription } from "./job.js";
import type { Turn } from "./results.js";
/** A round ends after so much time, or so many results. Then its work is committed, and other partitions get their turn. */
export declare const roundMs = 1000;
/** Commits the calls before a slow one, which is in the `current` turn. It takes over the `finished` turns. */
type CommitEarly = (finished: Turn[], current: Turn) => Promise<void>;
export declare class Round {
    #private;
    constructor(of: Subscription, policy: ClaimPolicy, inbox: Inbox, commitEarly: CommitEarly);
    /** Handles the pages that `next` returns. Returns the turns that have yet to be committed. */
    run(next: () => Turn | undefined): Promise<Turn[]>;
}
export {};
