// Waiting for a state that other tasks change.

export class Bell {
  readonly #sleepers = new Set<{ condition: () => boolean; wake: () => void }>();

  /** Wakes those whose conditions hold now. */
  ring(): void {
    for (const { condition, wake } of this.#sleepers) if (condition()) wake();
  }

  /** Waits until the condition has held at a ring, but at most for `ms`. */
  async until(condition: () => boolean, ms = Infinity): Promise<void> {
    if (condition()) return;
    await new Promise<void>((resolve) => {
      const wake = () => {
        this.#sleepers.delete(sleeper);
        clearTimeout(timer);
        resolve();
      };
      const sleeper = { condition, wake };
      const timer = ms === Infinity ? undefined : setTimeout(wake, ms);
      this.#sleepers.add(sleeper);
    });
  }
}
