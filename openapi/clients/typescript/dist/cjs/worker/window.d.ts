import { type Progress, type Range } from "./ranges.js";
/** A record that `take` has started. */
export interface Taken {
    offset: number;
    key: string | number | undefined;
    failures: number;
    /**
     * True if `take` chose the newest untried record instead of the oldest. It then works backwards, so the caller should fetch the
     * records before this one, and not those after it.
     */
    newest: boolean;
}
export declare class Window {
    #private;
    /**
     * `first` is the offset at which the claim starts, and `done` has the later offsets that are already done. `maxRanges` is the
     * server's limit on done ranges. The capacity is one less, so that every commit fits: at most one done range follows each run,
     * and a dead letter for the oldest record can add one more.
     */
    constructor(first: number, done: Range[], maxRanges: number);
    /** The offset at which reading continues. It is never one that is done. */
    get next(): number;
    /** The lowest open offset, or `next` if no record is open. */
    get position(): number;
    /** The number of open records. */
    get length(): number;
    get runs(): number;
    /** The number of open records that have failed. */
    get failing(): number;
    /** How many more runs may fit. */
    get room(): number;
    /** True while the circuit breaker is open. The caller should then start at most one attempt a second. */
    get isBreakerOpen(): boolean;
    /**
     * True after a recent failure. Bad records often come in bursts, so the caller should then keep reading even while untried
     * records are ready. That lets `take` try newer records beyond the burst.
     */
    get hasRecentFailure(): boolean;
    /**
     * Opens a record, unless it is open or done already. Records must come in ascending order. Returns false if it does not
     * fit. The caller must then neither add a later record nor pass this one, which would count it as done.
     */
    add(offset: number, key: string | number | undefined): boolean;
    /** Notes that reading has reached an offset. Every earlier offset that was not added counts as done. */
    pass(offset: number): void;
    /**
     * Like `pass`, but returns how many of the offsets that it passes were not done yet. The caller reports those as deleted by
     * retention.
     */
    skip(offset: number): number;
    canTake(mayRetry: boolean): boolean;
    /**
     * Chooses a ready record, and marks it as in flight. Retries go first if `mayRetry` allows them, followed by untried records,
     * oldest first. After a recent failure, it alternates between the oldest and the newest untried record. While the circuit
     * breaker is open, the newest untried record goes before all others.
     */
    take(mayRetry: boolean): Taken | undefined;
    /** Counts a failed attempt, and delays the record until `wake` is called. It ignores a record that is not in flight. */
    fail(offset: number): void;
    /** Like `fail`, but counts no failure. It is for a record whose attempt was never made. */
    postpone(offset: number): void;
    wake(offset: number): void;
    /**
     * Marks the first record of a run as done. `accepted` is false if the handler has not succeeded with it, as when it was erased
     * or trimmed. A success also closes the circuit breaker.
     */
    finish(offset: number, accepted: boolean): void;
    /** Finishes a record that has become a dead letter, and marks its key as failing; see `isKeyAtFault`. */
    giveUp(offset: number): void;
    /**
     * Tells whether a record's key has had a dead letter and no success since, while other keys have succeeded. That rules out a
     * general outage.
     */
    isKeyAtFault(offset: number): boolean;
    /**
     * Tells whether a record that has just failed should become a dead letter without retries. That is so if its key is at fault,
     * and other keys wait for the record. They do if the window is full, or if the record is before `awaitedOffset`, which the
     * partition must reach before added partitions can start.
     */
    shouldGiveUpEarly(offset: number, awaitedOffset: number): boolean;
    /** Tells whether the awaited offset decides the result of `shouldGiveUpEarly`. */
    dependsOnAwaitedOffset(offset: number): boolean;
    /** Closes the circuit breaker. */
    closeBreaker(): void;
    /** Returns the position, and the done offsets after it as far as they can be stored. It looks at every run. */
    progress(): Progress;
}
