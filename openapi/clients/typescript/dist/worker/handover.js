/** How long a worker handles a busy partition before it may release it. */
const timeSliceMs = 10_000;
/** A drain is allowed at least this much time, however fast the handler is. */
const shortestDrainMs = 1_000;
/** How many recent calls are used for the median duration of a call. */
const sampleSize = 32;
const newTimeSlice = () => ({ end: performance.now() + timeSliceMs, askAt: 0 });
export class Handover {
    #claims;
    #slices = new WeakMap();
    #durations = [];
    #calls = 0;
    constructor(claims) {
        this.#claims = claims;
    }
    noteCall(ms) {
        this.#durations[this.#calls++ % sampleSize] = ms;
    }
    /**
     * Begins to drain a partition whose time slice has ended, or cancels a drain. `held` lists the worker's partitions. `canSpare`
     * says that the others have enough waiting records to keep the worker busy, and ends the time slice early.
     */
    review(partition, held, canSpare) {
        const slice = this.#slices.get(partition);
        const now = performance.now();
        const hasOtherWork = () => held.some((other) => other !== partition && other.active);
        const { drain } = slice ?? {};
        // A new time slice begins if the partition is new or idle, or if its drain was cancelled, took too long, or is pointless now.
        if (!slice || partition.idle || (drain && (!partition.draining || now > drain.end || (drain.forHeld && !hasOtherWork())))) {
            this.#slices.set(partition, newTimeSlice());
            partition.drain(false);
        }
        else if ((now < slice.end && !canSpare) || !this.#mayDrain(partition))
            return;
        else if (hasOtherWork())
            this.#drain(partition, slice, true);
        else if (now >= slice.askAt) {
            slice.askAt = now + timeSliceMs;
            this.#claims
                .isWorkLeft()
                .then((isLeft) => isLeft && this.#slices.get(partition) === slice && this.#mayDrain(partition) && this.#drain(partition, slice, false));
        }
    }
    #drain(partition, slice, forHeld) {
        slice.drain = { end: performance.now() + this.#drainMs(), forHeld };
        partition.drain(true);
    }
    /**
     * Tells whether a partition may be drained. It must be active, and none of these may apply:
     *
     * - A call has already been running for longer than a drain may take.
     * - A record is failing. The next worker would count its attempts from 1 again.
     * - The partition is reading past many records with the same key, to find one that can start. The next worker would have to
     *   read them all again.
     */
    #mayDrain(partition) {
        const slowSince = performance.now() - this.#drainMs();
        return partition.active && partition.window.failing === 0 && !partition.readsPastRun && [...partition.calls].every(({ began }) => began > slowSince);
    }
    /** Returns how long a drain may take, which is twice the median duration of a call, but at least `shortestDrainMs`. */
    #drainMs() {
        const sorted = [...this.#durations].sort((a, b) => a - b);
        return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
    }
}
