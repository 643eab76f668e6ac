export declare class Condition {
    #private;
    /** Wakes the waiters whose predicates hold now. */
    notify(): void;
    /** Returns at once if `isReady` holds. Otherwise it waits until `isReady` holds at a call of `notify`, but at most for `ms`. */
    waitUntil(isReady: () => boolean, ms?: number): Promise<void>;
}
