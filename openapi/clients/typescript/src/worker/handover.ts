// Decides when a concurrent worker releases a partition that still has work, so that other programs get some of the load. The
// worker's main loop (pool.ts) calls `review` periodically for each of its partitions.
//
// A busy partition normally stays with its worker for at least a "time slice" of `timeSliceMs`. Before it is released, it must be
// "drained": it starts no more handler calls, and waits until its running calls have ended. All of its records wait meanwhile, so
// a drain is cancelled if it takes too long. A drain begins only if the worker has something else to do: another of its
// partitions has work, or a partition with records has no worker.
import type { Claims } from "./claim.js";
import type { PoolPartition } from "./pool_partition.js";

/** How long a worker handles a busy partition before it may release it. */
const timeSliceMs = 10_000;
/** A drain is allowed at least this much time, however fast the handler is. */
const shortestDrainMs = 1_000;
/** How many recent calls are used for the median duration of a call. */
const sampleSize = 32;

/** The state of a partition's current time slice. All times are values of `performance.now()`. */
interface TimeSlice {
  end: number;
  /** When to ask the server again whether a partition with records has no worker. */
  askAt: number;
  drain?: Drain;
}

/** A drain in progress. */
interface Drain {
  /** The drain is cancelled if it has not finished by then. */
  deadline: number;
  /** Where the other work is for which it began. */
  reason: "held partition" | "unclaimed partition";
}

/** Tells whether a time slice has a drain that was cancelled, has taken too long, or is no longer needed. */
function hasFailedDrain(partition: PoolPartition, { drain }: TimeSlice, hasOtherWork: () => boolean): boolean {
  if (!drain) return false;
  if (!partition.draining || performance.now() > drain.deadline) return true;
  return drain.reason === "held partition" && !hasOtherWork();
}

export class Handover {
  readonly #claims: Claims;
  readonly #slices = new WeakMap<PoolPartition, TimeSlice>();
  readonly #durations: number[] = [];
  #calls = 0;

  constructor(claims: Claims) {
    this.#claims = claims;
  }

  /** Notes how long a call of the handler has taken. */
  noteCall(ms: number): void {
    this.#durations[this.#calls++ % sampleSize] = ms;
  }

  /**
   * Begins to drain a partition whose time slice has ended, or cancels a drain. `held` lists the worker's partitions. `canSpare`
   * says that the others have enough waiting records to keep the worker busy, and ends the time slice early.
   */
  review(partition: PoolPartition, held: PoolPartition[], canSpare: boolean): void {
    const slice = this.#slices.get(partition);
    const hasOtherWork = () => held.some((other) => other !== partition && other.active);
    if (!slice || partition.idle || hasFailedDrain(partition, slice, hasOtherWork)) {
      this.#beginTimeSlice(partition);
      return;
    }

    const hasHadItsTime = canSpare || performance.now() >= slice.end;
    if (!hasHadItsTime || !this.#mayDrain(partition)) return;

    if (hasOtherWork()) this.#drain(partition, slice, "held partition");
    else void this.#drainIfWorkIsUnclaimed(partition, slice);
  }

  /** Gives a partition a new time slice, which also cancels its drain. */
  #beginTimeSlice(partition: PoolPartition): void {
    this.#slices.set(partition, { end: performance.now() + timeSliceMs, askAt: 0 });
    partition.drain(false);
  }

  /** Drains a partition if the server says that another one has records but no worker. It asks at most once per `timeSliceMs`. */
  async #drainIfWorkIsUnclaimed(partition: PoolPartition, slice: TimeSlice): Promise<void> {
    const now = performance.now();
    if (now < slice.askAt) return;
    slice.askAt = now + timeSliceMs;

    if (!(await this.#claims.isWorkLeft())) return;

    const isSameSlice = this.#slices.get(partition) === slice;
    if (isSameSlice && this.#mayDrain(partition)) this.#drain(partition, slice, "unclaimed partition");
  }

  #drain(partition: PoolPartition, slice: TimeSlice, reason: Drain["reason"]): void {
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
  #mayDrain(partition: PoolPartition): boolean {
    if (!partition.active || partition.window.failing > 0 || partition.readsPastRun) return false;

    const slowSince = performance.now() - this.#drainMs();
    return [...partition.calls].every(({ began }) => began > slowSince);
  }

  /** Returns how long a drain may take, which is twice the median duration of a call, but at least `shortestDrainMs`. */
  #drainMs(): number {
    const sorted = [...this.#durations].sort((a, b) => a - b);
    return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
  }
}
