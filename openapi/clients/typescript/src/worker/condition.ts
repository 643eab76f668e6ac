// A condition variable for async functions: they wait until a predicate holds, and code that changes the state calls `notify`.

export class Condition {
  readonly #waiters = new Set<{ isReady: () => boolean; wake: () => void }>();

  /** Wakes the waiters whose predicates hold now. */
  notify(): void {
    for (const { isReady, wake } of this.#waiters) if (isReady()) wake();
  }

  /** Returns at once if `isReady` holds. Otherwise it waits until `isReady` holds at a call of `notify`, but at most for `ms`. */
  async waitUntil(isReady: () => boolean, ms = Infinity): Promise<void> {
    if (isReady()) return;
    await new Promise<void>((resolve) => {
      const wake = () => {
        this.#waiters.delete(waiter);
        clearTimeout(timer);
        resolve();
      };
      const waiter = { isReady, wake };
      const timer = ms === Infinity ? undefined : setTimeout(wake, ms);
      this.#waiters.add(waiter);
    });
  }
}
