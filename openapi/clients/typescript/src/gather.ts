// Collecting what a program does in one turn of the event loop.

/** How many promises may lie between a record's outcome and its caller's next record, if that is to join the same request. */
const gatherTicks = 16;

/**
 * Waits while callers keep adding to a collection in this turn of the event loop, or until its `size` is `enough`. Otherwise
 * the first addition would be sent alone. It uses no timer, which would add a delay, and never fires under a test's fake timers.
 */
export async function gather(size: () => number, enough: number): Promise<void> {
  for (let quiet = 0; quiet < gatherTicks && size() < enough; ) {
    const before = size();
    await undefined;
    quiet = size() > before ? 0 : quiet + 1;
  }
}
