import { type Progress, type Range } from "./ranges.js";
/** A record that `take` has started. */
export interface Taken {
    offset: number;
    key: string | number | undefined;
    failures: number;
    /** It was the newest untried record, so the next such starts will be at the offsets before it. */
    newest: boolean;
}
export declare class Window {
    #private;
    /** It begins with a claim's first offset and ranges, and stays one below the server's `maxRanges`, so that every commit fits. */
    constructor(first: number, done: Range[], maxRanges: number);
    /** The offset from which to read on. It is never a done one. */
    get next(): number;
    /** The lowest open offset, or else where reading is. */
    get position(): number;
    /** The number of open records. */
    get length(): number;
    get runs(): number;
    /** The number of open records that have failed. */
    get failing(): number;
    /** How many more runs may fit. */
    get room(): number;
    /** Then the caller should start at most one attempt a second. */
    get braked(): boolean;
    /** Then the caller should read on even while untried records are ready, so that the newest record is a new one. */
    get wary(): boolean;
    /**
     * Opens a record, unless it is open or done already. Records must come in ascending order. Returns false if it does not
     * fit. The caller must then neither add a later record nor pass this one, which would count it as done.
     */
    add(offset: number, key: string | number | undefined): boolean;
    /** Says that reading has reached an offset. Whatever was not added before it is done. */
    pass(offset: number): void;
    /** Like `pass`, but returns how many of the offsets that it passes were not done yet. */
    skip(offset: number): number;
    canTake(mayRetry: boolean): boolean;
    /**
     * Starts a record. Retries go first, and untried records follow from the oldest on. While the window is wary, the oldest
     * and the newest untried record take turns. While it is braked, the newest goes before all others.
     */
    take(mayRetry: boolean): Taken | undefined;
    /** Delays a record that is under way, until `wake`. */
    fail(offset: number): void;
    /** Like `fail`, for a record whose attempt was never made. */
    postpone(offset: number): void;
    wake(offset: number): void;
    /** Makes the first record of a run done. One that was not accepted was erased or trimmed, which does not end the brake. */
    finish(offset: number, accepted: boolean): void;
    /** Finishes a record that has become a dead letter. Its key may then be hopeless. */
    giveUp(offset: number): void;
    /** Tells whether a record's key has had a letter and no success since, while others have succeeded: it is no outage. */
    isHopeless(offset: number): boolean;
    /** Tells whether a record that has just failed should become a dead letter at once, because all other keys wait for room. */
    sheds(offset: number): boolean;
    unbrake(): void;
    /** Returns the position, and the done offsets after it as far as they can be stored. It looks at every run. */
    progress(): Progress;
}
