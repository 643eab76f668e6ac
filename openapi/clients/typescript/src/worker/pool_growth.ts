// Asks the server for the offsets for which added partitions wait; see `Window.shouldGiveUpEarly`.
//
// A claim cannot bring them, because the wait may begin later: when the topic grows, or when an added partition gets its first
// record.
import type { Schemas } from "../server.js";
import type { Claims } from "./claim.js";
import type { Job } from "./job.js";

/** All failures share one lookup for this long. */
const intervalMs = 1_000;

export class AwaitedOffsets {
  readonly #job: Job;
  readonly #claims: Claims;
  #latest: Promise<Schemas["ConsumerPosition"][]> = Promise.resolve([]);
  #began = -Infinity;

  constructor(job: Job, claims: Claims) {
    this.#job = job;
    this.#claims = claims;
  }

  /** Returns the offset for which added partitions wait in a partition. It is 0 if none waits, or if the request fails. */
  async of(partition: number): Promise<number> {
    if (performance.now() >= this.#began + intervalMs) {
      this.#began = performance.now();
      this.#latest = this.#claims.positions(0, this.#job.stop).catch(() => []);
    }

    const positions = await this.#latest;
    return positions[partition]?.awaitedOffset ?? 0;
  }
}
