// When a concurrent worker gives back a partition that still has work, so that other programs get their share.
//
// That needs a drain: the partition starts nothing more until its calls have ended. All of its keys wait meanwhile, so a
// drain is short, and happens only while the worker has something else to do.
import type { Leases } from "./claim.js";
import type { Partition } from "./pool_partition.js";

/** For how long a partition has work before it may be given back. */
const turnMs = 10_000;
const shortestDrainMs = 1_000;
/** How many calls count for their median duration. */
const sampleSize = 32;

interface Turn {
  end: number;
  /** When to ask the server again whether a partition with records has no holder. */
  askAt: number;
  /** `forHeld` says that the other work was in a partition of this worker. */
  drain?: { end: number; forHeld: boolean };
}

const newTurn = (): Turn => ({ end: performance.now() + turnMs, askAt: 0 });

export class Turns {
  readonly #leases: Leases;
  readonly #turns = new WeakMap<Partition, Turn>();
  readonly #durations: number[] = [];
  #calls = 0;

  constructor(leases: Leases) {
    this.#leases = leases;
  }

  noteCall(ms: number): void {
    this.#durations[this.#calls++ % sampleSize] = ms;
  }

  /** Begins a partition's drain if it is time for one, or calls it off. `canSpare` ends its turn early. */
  review(partition: Partition, held: Partition[], canSpare: boolean): void {
    const turn = this.#turns.get(partition);
    const now = performance.now();
    const hasOtherWork = () => held.some((other) => other !== partition && other.active);
    const { drain } = turn ?? {};
    if (!turn || partition.idle || (drain && (!partition.draining || now > drain.end || (drain.forHeld && !hasOtherWork())))) {
      this.#turns.set(partition, newTurn());
      partition.drain(false);
    } else if ((now < turn.end && !canSpare) || !this.#mayDrain(partition)) return;
    else if (hasOtherWork()) this.#drain(partition, turn, true);
    else if (now >= turn.askAt) {
      turn.askAt = now + turnMs;
      this.#leases.isWorkLeft().then((isLeft) => isLeft && this.#turns.get(partition) === turn && this.#mayDrain(partition) && this.#drain(partition, turn, false));
    }
  }

  #drain(partition: Partition, turn: Turn, forHeld: boolean): void {
    turn.drain = { end: performance.now() + this.#drainMs(), forHeld };
    partition.drain(true);
  }

  /** The next holder would count the attempts of a failing record from 1 again, and read a long run again. */
  #mayDrain(partition: Partition): boolean {
    const slowSince = performance.now() - this.#drainMs();
    return partition.active && partition.window.failing === 0 && !partition.readsPastRun && [...partition.calls].every(({ began }) => began > slowSince);
  }

  #drainMs(): number {
    const sorted = [...this.#durations].sort((a, b) => a - b);
    return Math.max(shortestDrainMs, 2 * (sorted[sorted.length >> 1] ?? 0));
  }
}
