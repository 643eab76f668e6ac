"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.MemberNames = exports.generationsOf = void 0;
const maxReleasesPerRequest = 1_024;
const retryDelayMs = 1_000;
const generationsOf = (leases) => leases.map(({ generation }) => generation);
exports.generationsOf = generationsOf;
class MemberNames {
    #workerName;
    #held;
    #send;
    #leasesToRelease = [];
    /** Each of these names is released once the worker holds no lease under it. */
    #namesToRelease = new Set();
    /** The releases in flight, by their member. A new claim under such a name could be ended by that release. */
    #releasing = new Map();
    /** The members whose claim is in flight. */
    #claiming = new Set();
    #isReleaseScheduled = false;
    #retryTimer;
    constructor(workerName, held, send) {
        this.#workerName = workerName;
        this.#held = held;
        this.#send = send;
    }
    /** Returns the member name for a claim, and the leases that the claim should release. Other pending releases are sent separately. */
    beginClaim() {
        const member = this.#releasableNames()[0] ?? this.#unusedName("");
        this.#namesToRelease.delete(member);
        this.#claiming.add(member);
        const release = this.#leasesToRelease.splice(0, maxReleasesPerRequest);
        this.#releaseNow();
        return { member, release };
    }
    endClaim(member) {
        this.#claiming.delete(member);
    }
    /**
     * Releases leases with the next claim, which saves a write. If a claim is already in flight, it may wait for seconds, so they
     * are released with a request of their own.
     */
    releaseLeases(leases) {
        this.#leasesToRelease.push(...leases);
        if (this.#claiming.size > 0)
            this.flush();
    }
    /** Releases a name that may have unknown leases, once its known ones have ended. */
    releaseName(member) {
        this.#namesToRelease.add(member);
    }
    /**
     * Releases stray leases, which have one of the worker's names but are unknown to it. Otherwise their partitions would wait
     * until the leases expire. `positions` is the server's list of the consumer's partitions, with the holder of each.
     */
    releaseStrays(positions) {
        const known = new Set((0, exports.generationsOf)([...this.#held, ...this.#leasesToRelease]));
        for (const { holder, generation } of positions) {
            if (holder?.match(/^(.*)\.\d+$/)?.[1] !== this.#workerName)
                continue;
            if (generation === null || known.has(generation) || this.#claiming.has(holder))
                continue;
            this.releaseName(holder);
            // A name is released only once it is unused, and a failing record can keep it in use forever. So release the lease by its
            // generation too.
            this.#leasesToRelease.push({ member: holder, generation });
        }
    }
    /** Sends the pending releases without waiting for a claim. Leases that end at the same moment share a request. */
    flush() {
        if (this.#isReleaseScheduled)
            return;
        this.#isReleaseScheduled = true;
        Promise.resolve().then(() => {
            this.#isReleaseScheduled = false;
            this.#releaseNow();
        });
    }
    /** Sends the pending releases, and waits for them. Those that fail get a second attempt. */
    async close() {
        for (let attempt = 0; attempt < 2; attempt++) {
            this.#releaseNow();
            while (this.#releasing.size > 0)
                await Promise.all(this.#releasing.values());
        }
        clearTimeout(this.#retryTimer);
    }
    #releaseNow() {
        for (const member of this.#releasableNames()) {
            this.#namesToRelease.delete(member);
            this.#startRelease({ member }, () => this.releaseName(member));
        }
        while (this.#leasesToRelease.length > 0) {
            const leases = this.#leasesToRelease.splice(0, maxReleasesPerRequest);
            // The request also ends all leases of its own member. Names with an "r" never claim partitions, so a delayed copy of this
            // request cannot end a newer lease.
            this.#startRelease({ member: this.#unusedName("r"), release: (0, exports.generationsOf)(leases) }, () => this.#leasesToRelease.push(...leases));
        }
    }
    #startRelease(fields, requeue) {
        const released = this.#send(fields).then((attempt) => {
            this.#releasing.delete(fields.member);
            if (!("error" in attempt))
                return;
            requeue();
            this.#retryTimer ??= setTimeout(() => {
                this.#retryTimer = undefined;
                this.#releaseNow();
            }, Math.max(retryDelayMs, attempt.retryAfterMs));
        });
        this.#releasing.set(fields.member, released);
    }
    /** Returns the names that can be released now. */
    #releasableNames() {
        if (this.#namesToRelease.size === 0)
            return [];
        const inUse = this.#namesInUse();
        return [...this.#namesToRelease].filter((member) => !inUse.has(member));
    }
    #unusedName(prefix) {
        const inUse = this.#namesInUse();
        for (let n = 0;; n++) {
            const member = `${this.#workerName}.${prefix}${n}`;
            if (!inUse.has(member))
                return member;
        }
    }
    #namesInUse() {
        return new Set([...Array.from(this.#held, ({ member }) => member), ...this.#releasing.keys(), ...this.#claiming]);
    }
}
exports.MemberNames = MemberNames;
