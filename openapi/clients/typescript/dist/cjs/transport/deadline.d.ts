/**
 * A time of performance.now, or a function for a request whose callers have different deadlines. That function is called
 * after each retryable failure, and returns true if no caller can wait for the retry.
 */
export type Deadline = number | ((retryAt: number, error: unknown) => boolean);
/** Tells whether a request that has failed with `error` should end, instead of being retried at the time `retryAt`. */
export declare const givesUp: (deadline: Deadline, retryAt: number, error: unknown) => boolean;
/**
 * A request that is retried for as long as any caller waits, while each caller fails at its own deadline. With a single
 * deadline, either a new record would fail together with an old one, or the old one would wait too long.
 */
export declare class SharedRequest<T> {
    #private;
    readonly result: Promise<T>;
    constructor(send: (deadline: Deadline) => Promise<T>);
    /** Callers get the result in the order of their calls. */
    wait(deadline: Deadline): Promise<T>;
}
