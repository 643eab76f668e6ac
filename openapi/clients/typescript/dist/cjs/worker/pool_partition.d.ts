import { type Claimed, type Lease, type Leases } from "./claim.js";
import type { Subscription } from "./job.js";
import { Pages } from "./pages.js";
import type { Saved, Saver } from "./pool_commits.js";
import { Window } from "./window.js";
/** What a partition needs from the worker that holds it. */
export interface Holder {
    of: Subscription;
    leases: Leases;
    saver: Saver;
    /** Says that a record may be ready to start. */
    offer(): void;
    /** Returns a number that stands for a record key. */
    hash(key: string): number;
}
/** An attempt that is under way. */
export interface Call {
    /** What it blocks: the hash of its key, or else its offset as a negative number. */
    id: string | number;
    retry: boolean;
    began: number;
    ended: Promise<void>;
}
export declare class Partition implements Saved {
    #private;
    readonly lease: Lease;
    readonly window: Window;
    readonly pages: Pages;
    readonly calls: Set<Call>;
    /** When it was claimed, until its first call begins. */
    unstartedSince: number | undefined;
    unsaved: number;
    savedAt: number;
    /** It starts nothing more, and is given back when its calls have ended. */
    draining: boolean;
    constructor(holder: Holder, { lease, claim, atEnd }: Claimed, oldCalls: Call[]);
    get leaving(): boolean;
    /** It has no open record, and none to read. */
    get idle(): boolean;
    /** It has work, and goes on with it. */
    get active(): boolean;
    /** All of its open records wait for others, and it looks for one that can start. */
    get readsPastRun(): boolean;
    /** Holds the partition until it is given back, and its calls have ended. */
    run(): Promise<void>;
    /** Starts an attempt if a record is ready for one. */
    start(mayRetry: boolean): Call | undefined;
    /** Begins a drain, or calls it off. */
    drain(draining: boolean): void;
    /** Starts nothing more, and gives the partition back when its calls have ended. */
    leave(): void;
    reportTrimmed(): void;
}
