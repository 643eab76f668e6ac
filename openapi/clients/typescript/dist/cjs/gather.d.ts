/**
 * Waits while callers keep adding to a collection in this turn of the event loop, or until its `size` is `enough`. Otherwise
 * the first addition would be sent alone. It uses no timer, which would add a delay, and never fires under a test's fake timers.
 */
export declare function gather(size: () => number, enough: number): Promise<void>;
