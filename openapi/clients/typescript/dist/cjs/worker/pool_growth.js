"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.AwaitedOffsets = void 0;
/** All failures share one lookup for this long. */
const intervalMs = 1_000;
class AwaitedOffsets {
    #job;
    #claims;
    #latest = Promise.resolve([]);
    #began = -Infinity;
    constructor(job, claims) {
        this.#job = job;
        this.#claims = claims;
    }
    /** Returns the offset for which added partitions wait in a partition. It is 0 if none waits, or if the request fails. */
    async of(partition) {
        if (performance.now() >= this.#began + intervalMs) {
            this.#began = performance.now();
            this.#latest = this.#claims.positions(0, this.#job.stop).catch(() => []);
        }
        const positions = await this.#latest;
        return positions[partition]?.awaitedOffset ?? 0;
    }
}
exports.AwaitedOffsets = AwaitedOffsets;
