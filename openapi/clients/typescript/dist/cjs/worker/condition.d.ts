export declare class Condition {
    #private;
    /** Wakes those whose conditions hold now. */
    notify(): void;
    /** Waits until the condition has held at a ring, but at most for `ms`. */
    waitUntil(isReady: () => boolean, ms?: number): Promise<void>;
}
