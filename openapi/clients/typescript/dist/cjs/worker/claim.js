"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Claims = exports.PartitionLease = exports.lastRequestMs = exports.claimWaitMs = void 0;
// Claims partitions for a worker, tracks their leases, and releases them.
//
// The server identifies a lease by its "member", the name under which the worker has claimed it, and its "generation", a number
// that the server assigns.
//
// `chars` is the length of a response's text. The `ClaimPolicy` uses it to size later claims.
const abort_js_1 = require("../runtime/abort.js");
const process_js_1 = require("../runtime/process.js");
const server_js_1 = require("../server.js");
const claim_policy_js_1 = require("./claim_policy.js");
const condition_js_1 = require("./condition.js");
const members_js_1 = require("./members.js");
/** How long a claim waits for records. Closing a topic wakes no claim, so a worker may learn of that this much later. */
exports.claimWaitMs = 5_000;
/** How many idle partitions a program may keep. Each needs a connection, and browsers open only six. */
const maxKeptByProgram = process_js_1.isProcess ? claim_policy_js_1.fewPartitions : 2;
/** How long a stopping worker waits for the response to its last commit, and then again for the responses to its releases. */
exports.lastRequestMs = 5_000;
/** The lease under which a worker holds one partition. */
class PartitionLease {
    partition;
    /**
     * The cursor of the furthest read. Reads and commits carry it, so that the server refuses them if those records are gone and
     * other records now have their offsets.
     */
    cursor;
    member;
    generation;
    /** True if the same claim has brought other leases too. They all have the same member name. */
    sharesMember;
    /**
     * An offset finished by the last transaction that stored results or dead letters. Every commit carries it, so that the server
     * fences the lease if a rollback has lost that transaction.
     */
    after;
    /** The last committed offset. Before the first commit, it is the claim's first offset. */
    position;
    /** The progress that the server has confirmed under this generation. */
    committed;
    /** When the response to the last commit arrived. Before the first commit, it is when the claim's response arrived. */
    renewedAt = performance.now();
    /** The number of the last offer or withdrawal that was sent; see offers.ts. */
    offerNumber = 0;
    /** Set once another worker has the partition, or may have it. The error says why. */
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
exports.PartitionLease = PartitionLease;
const countRecords = (claims) => claims.reduce((sum, { records }) => sum + records.length, 0);
/** The claims and leases of one worker. */
class Claims {
    /** The leases that the worker renews. */
    held = new Set();
    url;
    policy;
    #job;
    #memberNames;
    #condition = new condition_js_1.Condition();
    /** Where the consumer starts if a claim has to create it. */
    #from;
    /**
     * True if the server may have stray leases: leases under the worker's name that the worker does not know of. They can be left
     * from before an outage or a rollback.
     */
    #mayHaveStrays = false;
    #closed = new AbortController();
    constructor(job, name) {
        this.#job = job;
        const { workers = 1, concurrency = 1 } = job.options;
        this.policy = new claim_policy_js_1.ClaimPolicy({ maxKeptByProgram, workers, writeTimes: job.writeTimes, isSerialOnGateway: job.onGateway && concurrency === 1 });
        this.#memberNames = new members_js_1.MemberNames(name, this.held, (fields) => this.#sendRelease(fields));
        this.url = (0, server_js_1.path)("topics", job.topic, "consumers", job.consumer);
        this.#from = job.claim.from;
    }
    /** Tells whether the worker keeps partitions that have caught up. */
    get keepsIdle() {
        return this.policy.keepsIdlePartitions(performance.now());
    }
    /** Returns how many partitions a serial worker would claim now. */
    partitionsToClaim() {
        return this.policy.partitionsForHandlerSpeed(performance.now(), 1);
    }
    /** Releases all partitions. No claim may be in flight. */
    async close() {
        for (const lease of this.held)
            this.drop(lease);
        const timer = setTimeout(() => this.#closed.abort(), exports.lastRequestMs);
        await this.#memberNames.close();
        clearTimeout(timer);
    }
    /**
     * Claims partitions that have records, and waits up to `waitMs` for some. Returns none after that time, or if the worker stops.
     * `limit` is the most records to fetch, and `freePermits` is how many handler calls the worker could start now.
     */
    async claim(limit, waitMs, freePermits = 1) {
        const { stop } = this.#job;
        if (this.#mayHaveStrays)
            await this.#findStrays();
        // Wait until no renewal is overdue. A gateway cannot be told which leases to keep, so the claim
        // would take over the worker's own expired leases.
        const unlisten = (0, abort_js_1.onAbort)(stop, () => this.#condition.notify());
        await this.#condition.waitUntil(() => stop.aborted || ![...this.held].some((lease) => this.isOverdue(lease)));
        unlisten();
        if (stop.aborted)
            return [];
        const size = this.policy.planClaim(performance.now(), freePermits, limit);
        const { member, release } = this.#memberNames.beginClaim();
        this.policy.noteClaimSent();
        // A response before this time counts as prompt, and lets the policy ask for larger ones.
        const promptUntil = performance.now() + Math.min(1_000, this.#job.claim.ttlMs / 4);
        try {
            const { claims, chars } = await this.#sendClaim(member, release, { ...size, waitMs });
            const isFull = this.#isFull(claims, size.limit, chars);
            const leased = this.#startLeases(member, claims);
            this.policy.noteResponse(chars, performance.now() < promptUntil);
            this.policy.noteContents(claims.length, countRecords(claims), chars);
            // `done` lists later offsets that are finished already. The page stops before those, so more records may follow.
            return leased.map(({ lease, claim }) => ({ lease, claim, atEnd: !isFull && !claim.done }));
        }
        catch (error) {
            this.#memberNames.releaseName(member); // the server may have granted leases despite the error
            if (!stop.aborted)
                throw error;
            return [];
        }
        finally {
            this.#memberNames.endClaim(member);
            this.#condition.notify();
        }
    }
    /** Stops renewing a lease, and releases its partition now. If it was lost with `uncommitted` work, this calls `onLeaseLost`. */
    endLease(lease, uncommitted = false) {
        this.drop(lease, uncommitted);
        this.releaseDropped();
    }
    /** Releases the dropped partitions now. Call it if no claim comes next. */
    releaseDropped() {
        this.#memberNames.flush();
    }
    /** Like `endLease`, but leaves the release to the next claim, which saves a write. */
    drop(lease, uncommitted = false) {
        if (!this.held.delete(lease))
            return;
        const wasOffered = this.#job.program.offered.delete(lease);
        this.#memberNames.releaseLeases([lease]);
        this.#condition.notify();
        if (!lease.lost)
            return;
        // The server may now have stray leases: a late copy of the claim may have got new ones, and a rollback restores released
        // ones.
        this.#memberNames.releaseName(lease.member);
        this.#mayHaveStrays = true;
        // An offered lease has no successful call, so nothing is repeated.
        if (uncommitted && !wasOffered)
            this.#job.onLeaseLost(lease.partition, lease.lost);
    }
    /** Tells whether two thirds of a lease have passed since its renewal. */
    isOverdue(lease) {
        return !lease.lost && performance.now() - lease.renewedAt > (2 * this.#job.claim.ttlMs) / 3;
    }
    /** Notes that a commit has succeeded, which renews its lease. */
    noteRenewed(lease) {
        lease.renewedAt = performance.now();
        this.#condition.notify();
    }
    /** Marks a lease as lost, because its commit has failed. */
    noteLost(lease, error) {
        lease.markLost(error);
        this.#condition.notify();
    }
    /** Tells whether the consumer has a partition with records that a worker could claim. It asks only once, and returns false on failure. */
    async isWorkLeft() {
        const positions = await this.positions(0, this.#job.stop).catch(() => []);
        return positions.some(({ lag, holder, waitsFor }) => lag > 0 && holder === null && !waitsFor);
    }
    async positions(deadline, signal) {
        return (await this.#job.server.call("GET", this.url, { expectsField: "partitions", deadline, signal })).partitions;
    }
    async #sendClaim(member, release, { waitMs, ...limits }) {
        const { server, claim, program, stop, halt } = this.#job;
        // If the consumer is lost, with its topic or in a restore, the next claim creates it again. By then the end of the topic has
        // moved, and starting there would skip records. So only the first claim says "latest" or -N. Later claims name the time at
        // which the first was sent.
        const fromEnd = this.#from === "latest" || this.#from.startsWith("-");
        const later = fromEnd ? new Date().toISOString() : this.#from;
        const url = `${this.url}/claim`;
        const settings = { ...claim, from: this.#from, member, ...limits, ...(release.length > 0 ? { release: (0, members_js_1.generationsOf)(release) } : {}) };
        const keep = () => this.#generationsToKeep();
        const maxBytes = () => (this.keepsIdle ? undefined : this.policy.maxBytes(performance.now()));
        let chars = 0;
        const request = (waitMs) => ({
            expectsField: "claims",
            deadline: Infinity,
            signal: stop,
            isLongPoll: waitMs > 0,
            onResponseText(text) {
                chars = text.length;
            },
            // Each retry builds the body again, because a parallel claim may have added a lease since the last attempt.
            get body() {
                return JSON.stringify({ ...settings, ...program.claimFields(), waitMs, keep: keep(), maxBytes: maxBytes() });
            },
        });
        const first = await server.attempt("POST", url, request(fromEnd ? 0 : waitMs));
        if ("error" in first) {
            this.#memberNames.releaseLeases(release); // these releases must not depend on a claim that may keep failing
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
    /** Tells whether a response may have left out records. The response does not say in which partitions. */
    #isFull(claims, limit, chars) {
        if (countRecords(claims) >= limit)
            return true;
        // A kept partition's next read shows whether it has more records. If it counted as full, each large record would cost a
        // claim.
        const isReadNext = claims.length === 1 && this.keepsIdle;
        return this.policy.isNearlyFull(performance.now(), chars) && !isReadNext;
    }
    /**
     * Returns the field `keep` of a claim, if the server accepts it. It lists the leases that the claim must leave alone. One of them
     * can expire while the claim is in flight, and claiming it again would repeat its uncommitted calls.
     */
    #generationsToKeep() {
        return this.#job.takesPositions ? (0, members_js_1.generationsOf)([...this.held].filter(({ lost }) => !lost)) : undefined;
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
            if (claim.records.length > 0)
                this.#job.program.noteRecords();
            if (claim.trimmed > 0)
                this.#job.onTrimmed(claim.partition, claim.trimmed);
            return { lease, claim };
        });
    }
    async #findStrays() {
        this.#mayHaveStrays = false;
        const positions = await this.positions(Infinity, this.#job.stop).catch(() => []); // the claim that follows reports any error
        this.#memberNames.releaseStrays(positions);
    }
    /** Sends a claim for no partitions, which releases leases. Like any claim, it creates a missing consumer, so it needs `from` too. */
    async #sendRelease(fields) {
        const { server, claim, halt } = this.#job;
        const body = JSON.stringify({ ...fields, maxPartitions: 0, from: this.#from, untilClosed: claim.untilClosed });
        const request = { expectsField: "claims", deadline: 0, body, signal: this.#closed.signal };
        const attempt = await server.attempt("POST", `${this.url}/claim`, request);
        if ("answer" in attempt && attempt.answer.finished)
            halt(); // a waiting claim would learn that only seconds later
        return attempt;
    }
}
exports.Claims = Claims;
