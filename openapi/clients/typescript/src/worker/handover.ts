// When a concurrent worker gives back a partition that still has work, so that other programs get their share.
//
// That needs a drain: the partition starts nothing more until its calls have ended. All of its keys wait meanwhile, so a
// drain is short, and happens only while the worker has something else to do.
import type { Claims } from "./claim.js";
import type { PoolPartition } from "./pool_partition.js";

/** For how long a partition has work before it may be given back. */
const timeSliceMs = 10_000;
const shortestDrainMs = 1_000;
/** How many calls count for their median duration. */
const sampleSize = 32;

interface TimeSlice {
  end: number;
  /** When to ask the server again whether a partition with records has no holder. */
  askAt: number;
  /** `forHeld` says that the other work was in a partition of this worker. */
  drain?: { end: number; forHeld: boolean };
}

const newTimeSlice = (): TimeSlice => ({ end: performance.now() + timeSliceMs, askAt: 0 });

export class Handover {
  readonly #claims: Claims;
  readonly #slices = new WeakMap<PoolPartition, TimeSlice>();
  readonly #durations: number[] = [];
  #calls = 0;

  constructor(claims: Claims) {
    this.#claims = claims;
  }

  noteCall(ms: number): void {
    this.#durations[this.#calls++ % sampleSize] = ms;
  }

  /** Begins a partition's drain if it is time for one, or calls it off. `canSpare` ends its turn early. */
  review(partition: PoolPartition, held: PoolPartition[], canSpare: boolean): void {
    const slice = this.#slices.get(partition);
    const now = performance.now();
    const hasOtherWork = () => held.some((other) => other !== partition && other.active);
    const { drain } = slice ?? {};
    if (!slice || partition.idle || (drain && (!partition.draining || now > drain.end || (drain.forHeld && !hasOtherWork())))) {
      this.#slices.set(partition, newTimeSlice());
      partition.drain(false);
    } else if ((now < slice.end && !canSpare) || !this.#mayDrain(partition)) return;
    else if (hasOtherWork()) this.#drain(partition, slice, true);
    else if (now >= slice.askAt) {
      slice.askAt = now + timeSliceMs;
      this.#claims
        .isWorkLeft()
        .then((isLeft) => isLeft && this.#slices.get(partition) === slice && this.#mayDrain(partition) && this.#drain(partition, slice, false));
    }
  }

  #drain(partition: PoolPartition, slice: TimeSlice, forHeld: boolean): void {
    slice.drain = { end: performance.now() + this.#drainMs(), forHeld };
    partition.drain(true);
  }

  /** The next holder would count the attempts of a failing record from 1 again, and read a long run again. */
  #mayDrain(partition: PoolPartition): boolean {
    const slowSince = performance.now() - this.#drainMs();
    return partition.active && partition.window.failing === 0 && !partition.readsPastRun && [...partition.calls].every(({ began }) => began > slowSince);
  }

  #drainMs(): number {
    const sorted = [...this.#durations].sort((a, b) => a - b);
    return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
  }
}
