// Waiting for a state that other tasks change.

export class Condition {
  readonly #waiters = new Set<{ isReady: () => boolean; wake: () => void }>();

  /** Wakes those whose conditions hold now. */
  notify(): void {
    for (const { isReady, wake } of this.#waiters) if (isReady()) wake();
  }

  /** Waits until the condition has held at a ring, but at most for `ms`. */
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
