import type { Outgoing } from "../record.js";
import type { Lease } from "./claim.js";
import type { Commits } from "./commit.js";
import type { Subscription } from "./job.js";
import type { Window } from "./window.js";
/** A partition whose progress is committed. */
export interface Saved {
    readonly lease: Lease;
    readonly window: Window;
    /** The number of records that are done and not committed. */
    unsaved: number;
    /** When its progress was last committed. */
    savedAt: number;
}
export declare class Saver {
    #private;
    constructor(of: Subscription, commits: Commits, onSaved: () => void);
    /** More letters wait than a few transactions can take. They have their records' content, so they must not pile up. */
    get isBehind(): boolean;
    /** Call it when nobody waits for a commit any more. */
    close(): Promise<void>;
    /** Commits a partition's progress in a moment. */
    soon(source: Saved): void;
    /** Commits a partition's progress without a pause. */
    hurry(source: Saved): void;
    /** Like `hurry`, but it waits for the commit. */
    now(source: Saved): Promise<void>;
    /** Stores the dead letter of a record. Returns false if the record is still open. */
    giveUp(source: Saved, offset: number, forms: Outgoing[]): Promise<boolean>;
}
