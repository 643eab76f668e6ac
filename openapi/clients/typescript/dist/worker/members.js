// The member names under which a worker claims, and the release of the leases that it no longer wants.
//
// A claim ends all earlier leases of its member, so a name is used again only when the worker has finished with all of them. A
// single lease is released by its generation. A whole name is released if it may have leases that the worker does not know of, or
// if the server cannot release by generation.
import { OncelogError } from "../errors.js";
const maxReleasesPerRequest = 1_024;
const retryDelayMs = 1_000;
export const generationsOf = (leases) => leases.map(({ generation }) => generation);
/** Tells whether a request has reached a server before oncelog 0.15, as it can after a downgrade or among mixed gateways. */
export const refusesReleaseField = (error) => error instanceof OncelogError &&
    (error.problem?.errors?.some(({ pointer }) => pointer === "/release") || (error.code === "unsupported" && /\brelease\b/.test(error.message)));
export class MemberNames {
    #job;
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
    #hasClaimed = false;
    #isReleaseScheduled = false;
    #retryTimer;
    constructor(job, workerName, held, send) {
        this.#job = job;
        this.#workerName = workerName;
        this.#held = held;
        this.#send = send;
    }
    /** Returns the member name for a claim, and the leases that the claim should release. Other pending releases are sent separately. */
    beginClaim() {
        const member = this.#releasableNames()[0] ?? this.#unusedName("");
        this.#namesToRelease.delete(member);
        this.#claiming.add(member);
        this.#hasClaimed = true;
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
     * until the leases expire.
     */
    releaseStrays(positions) {
        const known = new Set(generationsOf([...this.#held, ...this.#leasesToRelease]));
        for (const { holder, generation } of positions) {
            if (holder?.match(/^(.*)\.\d+$/)?.[1] !== this.#workerName)
                continue;
            if (generation === null || known.has(generation) || this.#claiming.has(holder))
                continue;
            this.releaseName(holder);
            if (this.#hasClaimed)
                this.#leasesToRelease.push({ member: holder, generation }); // a failing record can keep the name in use forever
        }
        // Stray leases before the first claim belong to an earlier process, which one of their records may have crashed. The server
        // splits up such partitions only if they are released by name, and not by a claim for new partitions.
        if (!this.#hasClaimed)
            this.#releaseNow();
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
            // Names with an "r" never claim, so a late copy of this request ends no other lease.
            this.#startRelease({ member: this.#unusedName("r"), release: generationsOf(leases) }, () => this.#leasesToRelease.push(...leases));
        }
    }
    #startRelease(fields, requeue) {
        const released = this.#send(fields).then((attempt) => {
            this.#releasing.delete(fields.member);
            if (!("error" in attempt))
                return;
            requeue();
            if (fields.release && refusesReleaseField(attempt.error)) {
                this.#job.releasesByGeneration = false;
                return this.#releaseNow();
            }
            this.#retryTimer ??= setTimeout(() => {
                this.#retryTimer = undefined;
                this.#releaseNow();
            }, Math.max(retryDelayMs, attempt.retryAfterMs));
        });
        this.#releasing.set(fields.member, released);
    }
    /** Returns the names that can be released now. For an older server, it first replaces the pending leases with their names. */
    #releasableNames() {
        if (!this.#job.releasesByGeneration) {
            for (const { member } of this.#leasesToRelease.splice(0))
                this.releaseName(member);
        }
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
