/** How long a worker handles a busy partition before it may release it. */
const timeSliceMs = 10_000;
/** A drain is allowed at least this much time, however fast the handler is. */
const shortestDrainMs = 1_000;
/** How many recent calls are used for the median duration of a call. */
const sampleSize = 32;
/** Tells whether a time slice has a drain that was cancelled, has taken too long, or is no longer needed. */
function hasFailedDrain(partition, { drain }, hasOtherWork) {
    if (!drain)
        return false;
    if (!partition.draining || performance.now() > drain.deadline)
        return true;
    return drain.reason === "held partition" && !hasOtherWork();
}
export class Handover {
    #claims;
    #slices = new WeakMap();
    #durations = [];
    #calls = 0;
    constructor(claims) {
        this.#claims = claims;
    }
    /** Notes how long a call of the handler has taken. */
    noteCall(ms) {
        this.#durations[this.#calls++ % sampleSize] = ms;
    }
    /**
     * Begins to drain a partition whose time slice has ended, or cancels a drain. `held` lists the worker's partitions. `canSpare`
     * says that the others have enough waiting records to keep the worker busy, and ends the time slice early.
     */
    review(partition, held, canSpare) {
        const slice = this.#slices.get(partition);
        const hasOtherWork = () => held.some((other) => other !== partition && other.active);
        if (!slice || partition.idle || hasFailedDrain(partition, slice, hasOtherWork)) {
            this.#beginTimeSlice(partition);
            return;
        }
        const hasHadItsTime = canSpare || performance.now() >= slice.end;
        if (!hasHadItsTime || !this.#mayDrain(partition))
            return;
        if (hasOtherWork())
            this.#drain(partition, slice, "held partition");
        else
            void this.#drainIfWorkIsUnclaimed(partition, slice);
    }
    /** Gives a partition a new time slice, which also cancels its drain. */
    #beginTimeSlice(partition) {
        this.#slices.set(partition, { end: performance.now() + timeSliceMs, askAt: 0 });
        partition.drain(false);
    }
    /** Drains a partition if the server says that another one has records but no worker. It asks at most once per `timeSliceMs`. */
    async #drainIfWorkIsUnclaimed(partition, slice) {
        const now = performance.now();
        if (now < slice.askAt)
            return;
        slice.askAt = now + timeSliceMs;
        if (!(await this.#claims.isWorkLeft()))
            return;
        const isSameSlice = this.#slices.get(partition) === slice;
        if (isSameSlice && this.#mayDrain(partition))
            this.#drain(partition, slice, "unclaimed partition");
    }
    #drain(partition, slice, reason) {
        slice.drain = { deadline: performance.now() + this.#drainMs(), reason };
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
        if (!partition.active || partition.window.failing > 0 || partition.readsPastRun)
            return false;
        const slowSince = performance.now() - this.#drainMs();
        return [...partition.calls].every(({ began }) => began > slowSince);
    }
    /** Returns how long a drain may take, which is twice the median duration of a call, but at least `shortestDrainMs`. */
    #drainMs() {
        const sorted = [...this.#durations].sort((a, b) => a - b);
        return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
    }
}
