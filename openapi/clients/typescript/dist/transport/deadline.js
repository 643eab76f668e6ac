// The deadlines of requests, including those that several callers wait for.
/** Tells whether a request that has failed with `error` should end, instead of being retried at the time `retryAt`. */
export const givesUp = (deadline, retryAt, error) => typeof deadline === "function" ? deadline(retryAt, error) : retryAt > deadline;
/**
 * A request that is retried for as long as any caller waits, while each caller fails at its own deadline. With a single
 * deadline, either a new record would fail together with an old one, or the old one would wait too long.
 */
export class SharedRequest {
    result;
    #waiters = new Set();
    #hasEnded = false;
    constructor(send) {
        this.result = send((retryAt, error) => this.#failOverdue(retryAt, error));
        this.result.then((value) => this.#end((waiter) => waiter.resolve(value)), (error) => this.#end((waiter) => waiter.reject(error)));
    }
    /** Callers get the result in the order of their calls. */
    wait(deadline) {
        if (this.#hasEnded)
            return this.result;
        // A callback on `result` cannot be removed, so it would keep a caller that has given up in memory for the whole outage.
        return new Promise((resolve, reject) => {
            this.#waiters.add({ deadline, resolve, reject });
        });
    }
    #end(settle) {
        this.#hasEnded = true;
        for (const waiter of this.#waiters)
            settle(waiter);
        this.#waiters.clear();
    }
    /**
     * Rejects the callers that cannot wait for a retry at `retryAt`. If none can wait, it returns true instead, which ends the
     * request.
     */
    #failOverdue(retryAt, error) {
        const overdue = [...this.#waiters].filter(({ deadline }) => givesUp(deadline, retryAt, error));
        // If all callers are overdue, they fail with `result`. If they failed earlier, their next calls could join a request that is
        // ending.
        if (overdue.length === this.#waiters.size)
            return true;
        for (const waiter of overdue) {
            this.#waiters.delete(waiter);
            waiter.reject(error);
        }
        return false;
    }
}
