/**
 * Waits while callers keep adding to a collection in this iteration of the event loop, or until its `size` is `enough`. Otherwise
 * the first addition would be sent alone. It uses no timer, because that would add a delay, and would never fire under a test's
 * fake timers.
 */
export declare function gather(size: () => number, enough: number): Promise<void>;
/** Waits for as many microtasks as `gather` does if nothing is added. */
export declare const waitForMicrotasks: () => Promise<void>;
/**
 * Lets the event loop handle the events that have already arrived, such as responses and a web server's requests. It posts a
 * message, because setImmediate is missing in browsers, and fake timers replace it. Without message channels, it does nothing.
 */
export declare function handlePendingEvents(): Promise<void>;
