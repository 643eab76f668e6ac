// The deadlines of requests, including those that several callers wait for.

/**
 * A time of performance.now, or a function for a request whose callers have different deadlines. That function is called
 * after each retryable failure, and returns true if no caller can wait for the retry.
 */
export type Deadline = number | ((retryAt: number, error: unknown) => boolean);

/** Tells whether a request that has failed with `error` should end, instead of being retried at the time `retryAt`. */
export const givesUp = (deadline: Deadline, retryAt: number, error: unknown): boolean =>
  typeof deadline === "function" ? deadline(retryAt, error) : retryAt > deadline;

interface Waiter<T> {
  deadline: Deadline;
  resolve(value: T): void;
  reject(error: unknown): void;
}

/**
 * A request that is retried for as long as any caller waits, while each caller fails at its own deadline. With a single
 * deadline, either a new record would fail together with an old one, or the old one would wait too long.
 */
export class SharedRequest<T> {
  readonly result: Promise<T>;
  readonly #waiters = new Set<Waiter<T>>();
  #hasEnded = false;

  constructor(send: (deadline: Deadline) => Promise<T>) {
    this.result = send((retryAt, error) => this.#failOverdue(retryAt, error));
    this.result.then(
      (value) => this.#end((waiter) => waiter.resolve(value)),
      (error) => this.#end((waiter) => waiter.reject(error)),
    );
  }

  /** Callers get the result in the order of their calls. */
  wait(deadline: Deadline): Promise<T> {
    if (this.#hasEnded) return this.result;

    // A callback on `result` cannot be removed, so it would keep a caller that has given up in memory for the whole outage.
    return new Promise((resolve, reject) => {
      this.#waiters.add({ deadline, resolve, reject });
    });
  }

  #end(settle: (waiter: Waiter<T>) => void): void {
    this.#hasEnded = true;
    for (const waiter of this.#waiters) settle(waiter);
    this.#waiters.clear();
  }

  /**
   * Rejects the callers that cannot wait for a retry at `retryAt`. If none can wait, it returns true instead, which ends the
   * request.
   */
  #failOverdue(retryAt: number, error: unknown): boolean {
    const overdue = [...this.#waiters].filter(({ deadline }) => givesUp(deadline, retryAt, error));
    // If all callers are overdue, they fail with `result`. If they failed earlier, their next calls could join a request that is
    // ending.
    if (overdue.length === this.#waiters.size) return true;

    for (const waiter of overdue) {
      this.#waiters.delete(waiter);
      waiter.reject(error);
    }
    return false;
  }
}
