/** For how long a partition has work before it may be given back. */
const timeSliceMs = 10_000;
const shortestDrainMs = 1_000;
/** How many calls count for their median duration. */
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
    /** Begins a partition's drain if it is time for one, or calls it off. `canSpare` ends its turn early. */
    review(partition, held, canSpare) {
        const slice = this.#slices.get(partition);
        const now = performance.now();
        const hasOtherWork = () => held.some((other) => other !== partition && other.active);
        const { drain } = slice ?? {};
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
    /** The next holder would count the attempts of a failing record from 1 again, and read a long run again. */
    #mayDrain(partition) {
        const slowSince = performance.now() - this.#drainMs();
        return partition.active && partition.window.failing === 0 && !partition.readsPastRun && [...partition.calls].every(({ began }) => began > slowSince);
    }
    #drainMs() {
        const sorted = [...this.#durations].sort((a, b) => a - b);
        return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
    }
}
