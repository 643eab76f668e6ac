// The partitions that a worker holds: how it claims them, keeps them, and gives them back.
import { onAbort } from "../runtime/abort.js";
import { isProcess } from "../runtime/process.js";
import { path } from "../server.js";
import { ClaimPolicy, fewPartitions } from "./claim_policy.js";
import { Condition } from "./condition.js";
import { generationsOf, MemberNames, refusesReleaseField } from "./members.js";
/** Closing a topic wakes no claim, so this is how late a worker may learn of it. */
export const claimWaitMs = 5_000;
/** Each kept partition needs a connection, and browsers open only six. */
const maxKeptByProgram = isProcess ? fewPartitions : 2;
/** For how many milliseconds a worker that stops waits for the answer to its last commit, and then to its releases. */
export const lastRequestMs = 5_000;
/** A partition that a member holds. */
export class PartitionLease {
    partition;
    /**
     * The cursor of the furthest read. Reads and commits carry it, so that the server refuses them if those records are gone,
     * and others have their offsets. Servers before 0.8 give none, so their partitions are not kept.
     */
    cursor;
    member;
    generation;
    /** Its claim brought other leases too, which have the same member. */
    sharesMember;
    /**
     * An offset finished by the last transaction that stored results or dead letters. Every commit carries it, so that the server
     * fences the lease if a rollback has lost that transaction.
     */
    after;
    /** The offset that was committed last, or else the first of the claim. */
    position;
    /** What the server has confirmed under this generation. */
    committed;
    /** When the answer to its last commit arrived, or else the claim. */
    renewedAt = performance.now();
    /** Why another worker has the partition, or may have it. */
    lost;
    onLost = () => { };
    constructor(member, claim, sharesMember) {
        this.partition = claim.partition;
        this.cursor = claim.cursor ? { text: claim.cursor, offset: claim.nextOffset } : undefined;
        this.member = member;
        this.generation = claim.generation;
        this.sharesMember = sharesMember;
        this.position = claim.records[0]?.offset ?? claim.nextOffset;
    }
    markLost(error) {
        this.lost ??= error;
        this.onLost();
    }
}
const countRecords = (claims) => claims.reduce((sum, { records }) => sum + records.length, 0);
export class Claims {
    held = new Set();
    url;
    policy;
    #job;
    #memberNames;
    #condition = new Condition();
    #from;
    /** The server may have leases under the worker's name that it does not know of: from an earlier run, or from before an outage. */
    #mayHaveStrays;
    #closed = new AbortController();
    constructor(job, name) {
        this.#job = job;
        const { workers = 1, concurrency = 1 } = job.options;
        this.policy = new ClaimPolicy({ maxKeptByProgram, workers, writeTimes: job.writeTimes, isSerialOnGateway: job.onGateway && concurrency === 1 });
        this.#memberNames = new MemberNames(job, name, this.held, (fields) => this.#sendRelease(fields));
        this.url = path("topics", job.topic, "consumers", job.consumer);
        this.#from = job.claim.from;
        this.#mayHaveStrays = job.isNamed;
    }
    /** Tells whether partitions that have caught up are kept. An older server leases one at a time, so there it always pays. */
    get keepsIdle() {
        return !this.#job.releasesByGeneration || this.policy.keepsIdlePartitions(performance.now());
    }
    /** Returns how many partitions a serial worker would claim now. */
    partitionsToClaim() {
        return this.#job.releasesByGeneration ? this.policy.partitionsForHandlerSpeed(performance.now(), 1) : 1;
    }
    /** Tells whether a lease keeps others from being released, because the server can only release its whole member. */
    blocksOthers(lease) {
        return lease.sharesMember && !this.#job.releasesByGeneration;
    }
    /** Gives back all partitions. No claim may be under way. */
    async close() {
        for (const lease of this.held)
            this.drop(lease);
        const timer = setTimeout(() => this.#closed.abort(), lastRequestMs);
        await this.#memberNames.close();
        clearTimeout(timer);
    }
    /** Waits for partitions with records. Returns none if there is no new one in time, or the worker stops. */
    async claim(limit, waitMs, freePermits = 1) {
        const { stop } = this.#job;
        if (this.#mayHaveStrays)
            await this.#findStrays();
        // On a server without `keep`, the claim would take over the worker's own expired leases.
        const unlisten = onAbort(stop, () => this.#condition.notify());
        await this.#condition.waitUntil(() => stop.aborted || ![...this.held].some((lease) => this.isOverdue(lease)));
        unlisten();
        if (stop.aborted)
            return [];
        const size = this.#job.releasesByGeneration ? this.policy.planClaim(performance.now(), freePermits, limit) : { maxPartitions: 1, limit };
        const { member, release } = this.#memberNames.beginClaim();
        this.policy.noteClaimSent();
        const promptUntil = performance.now() + Math.min(1_000, this.#job.claim.ttlMs / 4);
        try {
            const { claims, chars } = await this.#sendClaim(member, release, { ...size, waitMs });
            const isFull = this.#isFull(claims, size.limit, chars);
            const leased = this.#startLeases(member, claims);
            this.policy.noteResponse(chars, performance.now() < promptUntil);
            this.policy.noteContents(claims.length, countRecords(claims), chars);
            return leased.map(({ lease, claim }) => ({ lease, claim, atEnd: !isFull && !claim.done }));
        }
        catch (error) {
            this.#memberNames.releaseName(member); // the server may have given it partitions all the same
            if (release.length > 0 && refusesReleaseField(error))
                this.#job.releasesByGeneration = false;
            else if (!stop.aborted)
                throw error;
            return [];
        }
        finally {
            this.#memberNames.endClaim(member);
            this.#condition.notify();
        }
    }
    /** Stops renewing a lease, and releases its partition. If it was lost with work `uncommitted`, says so. */
    endLease(lease, uncommitted = false) {
        this.drop(lease, uncommitted);
        this.releaseDropped();
    }
    /** Releases the partitions that were dropped, because no claim comes next. */
    releaseDropped() {
        this.#memberNames.flush();
    }
    /** Like `giveBack`, but if a claim comes next, that one releases the partition, which saves a write. */
    drop(lease, uncommitted = false) {
        if (!this.held.delete(lease))
            return;
        this.#memberNames.releaseLeases([lease]);
        this.#condition.notify();
        if (!lease.lost)
            return;
        // A late copy of its claim may have got new leases, and a rollback brings back leases that were released.
        this.#memberNames.releaseName(lease.member);
        this.#mayHaveStrays = true;
        if (uncommitted)
            this.#job.onLeaseLost(lease.partition, lease.lost);
    }
    /** Tells whether two thirds of a lease have passed since its renewal. */
    isOverdue(lease) {
        return !lease.lost && performance.now() - lease.renewedAt > (2 * this.#job.claim.ttlMs) / 3;
    }
    /** Notes that a commit has succeeded. */
    noteRenewed(lease) {
        lease.renewedAt = performance.now();
        this.#condition.notify();
    }
    /** Ends a lease whose commit has failed. */
    noteLost(lease, error) {
        lease.markLost(error);
        this.#condition.notify();
    }
    /** Tells whether the consumer has a partition with records that nobody holds, as far as the server says so at once. */
    async isWorkLeft() {
        const positions = await this.positions(0, this.#job.stop).catch(() => []);
        return positions.some(({ lag, holder }) => lag > 0 && holder === null);
    }
    async positions(deadline, signal) {
        return (await this.#job.server.call("GET", this.url, { member: "partitions", deadline, signal })).partitions;
    }
    async #sendClaim(member, release, { waitMs, ...limits }) {
        const { server, claim, stop, halt } = this.#job;
        // If the consumer is lost, with its topic or in a restore, the next claim creates it again. By then the end has
        // moved, so only the first claim may count from there.
        const fromEnd = this.#from === "latest" || this.#from.startsWith("-");
        const later = fromEnd ? new Date().toISOString() : this.#from;
        const url = `${this.url}/claim`;
        const settings = { ...claim, from: this.#from, member, ...limits, ...(release.length > 0 ? { release: generationsOf(release) } : {}) };
        const keep = () => this.#generationsToKeep();
        const maxBytes = () => (this.keepsIdle ? undefined : this.policy.maxBytes(performance.now()));
        let chars = 0;
        const request = (waitMs) => ({
            member: "claims",
            deadline: Infinity,
            signal: stop,
            isLongPoll: waitMs > 0,
            onResponseText(text) {
                chars = text.length;
            },
            // Each retry builds the body again, because a parallel claim may have added a lease since the last attempt.
            get body() {
                return JSON.stringify({ ...settings, waitMs, keep: keep(), maxBytes: maxBytes() });
            },
        });
        const first = await server.attempt("POST", url, request(fromEnd ? 0 : waitMs));
        if ("error" in first) {
            this.#memberNames.releaseLeases(release); // they must not depend on a claim that may keep failing
            this.policy.noteResponse(0, false);
        }
        // A retry does not wait for records, because those may be in partitions that the worker could not release during the outage.
        const { claims, finished } = await server.call("POST", url, request(0), first);
        if ("error" in first)
            this.#mayHaveStrays = true;
        this.#from = later;
        if (finished)
            halt();
        return { claims, chars };
    }
    /** Tells whether a response may have left out records. It does not say in which partitions. */
    #isFull(claims, limit, chars) {
        if (countRecords(claims) >= limit)
            return true;
        // A kept partition's next read shows whether it has more. Otherwise each large record would cost a claim.
        const isReadNext = claims.length === 1 && this.keepsIdle;
        return this.policy.isNearlyFull(performance.now(), chars) && !isReadNext;
    }
    /** Returns a claim's `keep`. A lease can expire while the claim is in flight, and claiming it again would repeat its uncommitted calls. */
    #generationsToKeep() {
        return this.#job.takesPositions ? generationsOf([...this.held].filter(({ lost }) => !lost)) : undefined;
    }
    /** Starts the leases of a claim. Earlier leases of those partitions end, because a seek may have moved them. */
    #startLeases(member, claims) {
        const partitions = new Set(claims.map(({ partition }) => partition));
        const others = [...this.held].filter(({ lost }) => !lost);
        const replaced = others.filter(({ partition }) => partitions.has(partition));
        for (const old of replaced)
            old.markLost(new Error("a seek or a new claim has ended the lease"));
        this.policy.noteClaimed(performance.now(), [...partitions], others.length - replaced.length + claims.length);
        return claims.map((claim) => {
            const lease = new PartitionLease(member, claim, claims.length > 1);
            this.held.add(lease);
            if (claim.trimmed > 0)
                this.#job.onTrimmed(claim.partition, claim.trimmed);
            return { lease, claim };
        });
    }
    async #findStrays() {
        this.#mayHaveStrays = false;
        const positions = await this.positions(Infinity, this.#job.stop).catch(() => []); // the claim says what is wrong
        this.#memberNames.releaseStrays(positions);
    }
    /** A release is a claim, which creates a missing consumer. So it needs `from` too. */
    async #sendRelease(fields) {
        const { server, claim, halt } = this.#job;
        const body = JSON.stringify({ ...fields, maxPartitions: 0, from: this.#from, untilClosed: claim.untilClosed });
        const request = { member: "claims", deadline: 0, body, signal: this.#closed.signal };
        const attempt = await server.attempt("POST", `${this.url}/claim`, request);
        if ("answer" in attempt && attempt.answer.finished)
            halt(); // the claim that waits would learn that seconds later
        return attempt;
    }
}
