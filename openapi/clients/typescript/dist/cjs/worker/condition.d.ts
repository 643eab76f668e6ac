export declare class Bell {
    #private;
    /** Wakes those whose conditions hold now. */
    ring(): void;
    /** Waits until the condition has held at a ring, but at most for `ms`. */
    until(condition: () => boolean, ms?: number): Promise<void>;
}
