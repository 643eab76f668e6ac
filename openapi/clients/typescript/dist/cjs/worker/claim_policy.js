"use strict";
// Decides how many partitions a worker claims at once, and whether it keeps those that have caught up. `Claims` (claim.ts)
// follows these decisions. The policy does no I/O and has no clock: callers pass the time as `now`, in milliseconds.
//
// A claim is a request that leases partitions, and returns a page of records for each. It costs a durable write. A worker that
// "keeps" a partition holds on to the lease, and so needs no further claim, but it needs a read for each page. With many busy
// partitions, one claim that brings the pages of all of them is cheaper.
//
// A "wide" claim asks for many partitions. A "permit" allows one handler call at a time: a serial worker has one, and a
// concurrent worker has as many as its `concurrency`. `chars` is the length of a response's text, which serves as its size in
// bytes.
//
// The Go and Python clients have the same policy, and all three run the test cases in
// producer/consumer/testdata/claim_policy.json.
Object.defineProperty(exports, "__esModule", { value: true });
exports.ClaimPolicy = exports.WriteTimes = exports.fewPartitions = exports.busyMs = exports.keepMs = void 0;
/** A worker releases the idle partitions that it keeps once it has had no record for this long. */
exports.keepMs = 5_000;
/** A worker that has been busy for this long leaves its other partitions to other workers. */
exports.busyMs = 250;
/**
 * A topic with up to this many partitions counts as small. In such a topic, a worker with a slow handler usually claims one
 * partition at a time, so that other workers get some too.
 */
exports.fewPartitions = 64;
const maxPartitionsPerClaim = 256;
const defaultClaimBytes = 1 << 20;
const maxClaimBytes = 4 << 20;
/** A handler is fast if its pages take less than this on average. */
const fastPageMs = 2;
/** If a page takes at least this long, spreading a backlog over several workers is worth the extra claims. */
const slowPageMs = 20;
/**
 * The sizes of two samples of page durations. The small one reacts quickly to a change of speed, and the large one includes
 * occasional slow calls.
 */
const recentPages = 16;
const rememberedPages = 256;
/** The cap on one page's duration. Otherwise a few calls that hung would keep claims at one partition. */
const maxPageMs = 1_000;
/** A write, which is a commit or a transaction, is fast if it takes less than this. */
const fastWriteMs = 20;
/** For how long the duration of a write is remembered. */
const writeMemoryMs = 60_000;
/** Traffic is heavy if this many pages arrive within a second, from at least this many partitions. */
const heavyTraffic = { pages: 100, partitions: 3 };
/**
 * The durations of recent commits and transactions. A program's workers share them, because they also share the event loop.
 * Otherwise a worker whose few writes all waited behind those of the others would mistake a fast server for a slow one.
 */
class WriteTimes {
    /** The writes that were faster than all later ones. The first is therefore both the oldest and the fastest. */
    #writes = [];
    /** Whether writes were fast at the time of the last one, however long ago that was. */
    get wereFast() {
        return (this.#writes[0]?.ms ?? Infinity) < fastWriteMs;
    }
    add(now, ms) {
        this.#writes = this.#writes.filter((write) => write.ms < ms && write.at > now - writeMemoryMs);
        this.#writes.push({ ms, at: now });
    }
    /** Returns the duration of the fastest recent write. The others say less, because a busy worker is late to see its responses. */
    fastestMs(now) {
        return this.#writes.find(({ at }) => at > now - writeMemoryMs)?.ms ?? Infinity;
    }
}
exports.WriteTimes = WriteTimes;
class ClaimPolicy {
    /** How many idle partitions this worker may keep. */
    maxKept;
    #maxKeptByProgram;
    #workers;
    #minClaimBytes;
    #pageDurations = [];
    #cachedMeans;
    #writeTimes;
    #isSerialOnGateway;
    /** When each partition was last claimed, oldest first. */
    #claimedAt = new Map();
    /** The last pages of a serial worker, oldest first. */
    #pages = [];
    /** The size of the largest response since the last claim that was late or failed. The network can carry this much promptly. */
    #promptChars = 0;
    /** The topic has at least this many partitions. */
    #partitionsSeen = 0;
    /** This and the next field are averages over the last claim that brought records. Both are at least 1. */
    #recordsPerPartition = 1;
    #charsPerRecord = 1;
    /** Whether any claim has brought more than one partition. */
    #hasClaimedSeveral = false;
    /** Whether the handler has taken at least `busyMs` for a page since the last claim was sent. */
    #hadSlowCall = false;
    /** Until this time, the worker releases each partition as soon as it has caught up with it. */
    #keepsNoneUntil = -Infinity;
    /** When the worker counts as idle, unless a claim brings partitions before then. */
    #idleAt = Infinity;
    /** How many partitions the worker has claimed since it was last idle. It starts at Infinity, so a new worker is not limited. */
    #claimedSinceIdle = Infinity;
    constructor({ maxKeptByProgram, workers, minClaimBytes = defaultClaimBytes, writeTimes = new WriteTimes(), isSerialOnGateway = false }) {
        this.#isSerialOnGateway = isSerialOnGateway;
        this.#writeTimes = writeTimes;
        this.#minClaimBytes = minClaimBytes;
        this.#maxKeptByProgram = maxKeptByProgram;
        this.#workers = workers;
        this.maxKept = maxKeptByProgram / workers;
    }
    /**
     * Returns how many partitions the next claim asks for, and how many records in all of them together.
     *
     * The claim is usually sized by the handler's speed. If that would leave permits unused, the worker asks for one partition and
     * one record for each free permit. The limit on records leaves the rest of a burst to other workers.
     */
    planClaim(now, freePermits, maxRecords) {
        const partitions = this.partitionsForHandlerSpeed(now, freePermits);
        // Ask for no more records than fit into the response. The server would otherwise need a second write to release the surplus
        // partitions.
        const callsToFill = Math.min(freePermits, maxRecords, maxPartitionsPerClaim, Math.floor(this.maxBytes(now) / this.#charsPerRecord));
        const leavesCallsFree = partitions * this.#recordsPerPartition < callsToFill;
        // With fast writes, small claims use up the free permits soon enough, whereas one wide claim could take all of a small topic
        // from other workers just before a burst.
        const prefersSmallClaims = this.#writeTimes.wereFast && this.#partitionsSeen <= exports.fewPartitions;
        // The server splits up a crashed worker's partitions. A worker that claimed them all again would lose them all in its next
        // crash. So after one claim for several partitions, a new worker must finish some calls before it makes another wide claim.
        const mayBeInCrashLoop = this.#hasClaimedSeveral && this.#pageDurations.length < recentPages;
        const mayFillCalls = this.#partitionsSeen > 1 && !prefersSmallClaims && !mayBeInCrashLoop;
        if (leavesCallsFree && mayFillCalls)
            return { maxPartitions: callsToFill, limit: callsToFill };
        return { maxPartitions: Math.min(partitions, maxRecords), limit: maxRecords };
    }
    /**
     * Tells whether a concurrent worker with a backlog should release partitions from a wide claim sooner than usual. In a small
     * topic, that claim may have taken all partitions, and left none for other workers.
     */
    sharesBacklogEarly() {
        return this.#partitionsSeen <= exports.fewPartitions && this.#pageMs() >= slowPageMs;
    }
    /** Returns the number of partitions whose pages the handler can finish in about the time that another claim would take. */
    partitionsForHandlerSpeed(now, freePermits) {
        const pageMs = this.#pageMs();
        const mayClaimSeveral = pageMs < fastPageMs || this.#partitionsSeen > exports.fewPartitions;
        if (!mayClaimSeveral || this.#hadSlowCall || freePermits === 0)
            return 1;
        const budgetMs = Math.min(Math.max(fastWriteMs, this.#writeTimes.fastestMs(now)), exports.busyMs / 2);
        return Math.max(1, Math.min(Math.floor((freePermits * budgetMs) / pageMs), this.#slowStartLimit(now), maxPartitionsPerClaim));
    }
    keepsIdlePartitions(now) {
        return now >= this.#keepsNoneUntil;
    }
    /**
     * Returns the size limit for the response to a claim.
     *
     * A worker that keeps no partitions gets all its records through claims. If writes are slow, it can make only a few claims a
     * second, and would fall behind with the usual limit. It then asks for twice the size that has arrived promptly before.
     */
    maxBytes(now) {
        if (this.keepsIdlePartitions(now) || this.#writeTimes.fastestMs(now) < fastWriteMs)
            return this.#minClaimBytes;
        return Math.min(Math.max(2 * this.#promptChars, this.#minClaimBytes), maxClaimBytes);
    }
    /** Tells whether a response may have had no space for the next record. */
    isNearlyFull(now, chars) {
        return chars > this.maxBytes(now) / 2;
    }
    /** A late or failed claim resets `maxBytes`, because on a slow network a large response could outlast its leases. */
    noteResponse(chars, wasPrompt) {
        this.#promptChars = wasPrompt ? Math.max(this.#promptChars, chars) : 0;
    }
    /** Notes how much a claim has brought, as an estimate for the next one. */
    noteContents(partitions, records, chars) {
        if (records === 0)
            return;
        this.#recordsPerPartition = Math.max(records / partitions, 1);
        this.#charsPerRecord = Math.max(Math.floor(chars / records), 1);
    }
    noteClaimSent() {
        this.#hadSlowCall = false;
    }
    /** Notes the partitions that a claim has brought, and how many the worker now holds. */
    noteClaimed(now, partitions, held) {
        this.#hasClaimedSeveral ||= partitions.length > 1;
        if (partitions.length > 0) {
            if (now >= this.#idleAt)
                this.#claimedSinceIdle = 0;
            this.#claimedSinceIdle += partitions.length;
            this.#idleAt = now + exports.keepMs;
        }
        for (const partition of partitions) {
            this.#claimedAt.delete(partition);
            this.#claimedAt.set(partition, now);
            this.#partitionsSeen = Math.max(this.#partitionsSeen, partition + 1);
        }
        for (const [partition, at] of this.#claimedAt) {
            if (at > now - exports.keepMs)
                break;
            this.#claimedAt.delete(partition);
        }
        // The worker stops keeping partitions if it holds, or has recently claimed, more than a limit. In a small topic, that is the
        // limit of the whole program, because its workers can keep all partitions between them. If one released its partitions for
        // exceeding its own share, the others would exceed theirs, and even light traffic would then need a claim for each record.
        const limit = this.#partitionsSeen > exports.fewPartitions ? this.maxKept : this.#maxKeptByProgram;
        if (Math.max(held, this.#claimedAt.size) > limit)
            this.#keepsNoneUntil = now + exports.keepMs;
    }
    /** Notes how long a serial worker's handler took for a page. */
    notePage(now, partition, ms) {
        this.noteHandlerTime(ms);
        if (this.#pages.push({ partition, at: now }) > heavyTraffic.pages)
            this.#pages.shift();
        const claimsAreCheap = this.#pageMs() < fastPageMs && this.#writeTimes.fastestMs(now) < fastWriteMs;
        if (claimsAreCheap && this.#isTrafficHeavy(now))
            this.#keepsNoneUntil = now + exports.keepMs;
    }
    /** Notes how long the handler took for a page. A concurrent worker's calls run in parallel, so each counts as a page. */
    noteHandlerTime(ms) {
        if (this.#pageDurations.push(Math.min(ms, maxPageMs)) > rememberedPages)
            this.#pageDurations.shift();
        this.#cachedMeans = undefined;
        if (ms >= exports.busyMs)
            this.#hadSlowCall = true;
    }
    /**
     * Notes how long a successful commit or transaction took.
     *
     * For a serial worker, a gateway's writes always count as slow. A gateway makes a consumer's writes one at a time. With nearby
     * brokers, they can take just under `fastWriteMs`. If they counted as fast, the worker would write as often as it does to a local
     * disk, and get less done than with slower brokers.
     *
     * A concurrent worker uses the real durations, because it would otherwise make wide claims, and take most of a burst from other
     * programs.
     */
    noteWrite(now, ms) {
        this.#writeTimes.add(now, this.#isSerialOnGateway ? Math.max(ms, fastWriteMs) : ms);
    }
    /**
     * Keeps the first claims after an idle time small. The next records may be long jobs, and one wide claim would take them all
     * while other workers have nothing to do.
     *
     * With slow writes, the extra claims would cost too much. The first claim is then only limited to an equal part of the
     * partitions, because the program's other workers claim at the same time.
     */
    #slowStartLimit(now) {
        const isIdle = now >= this.#idleAt;
        if (this.#writeTimes.wereFast)
            return isIdle ? 1 : 2 * this.#claimedSinceIdle;
        return isIdle && this.#workers > 1 ? Math.floor(this.#partitionsSeen / this.#workers) : Infinity;
    }
    /**
     * Estimates how long the handler takes for a page. With slow writes, only the recent pages count. Otherwise a few slow calls
     * would keep the next hundreds of claims small, and each of those would wait for a write.
     */
    #pageMs() {
        const durations = this.#pageDurations;
        this.#cachedMeans ??= { recent: meanWithoutSlowest(durations.slice(-recentPages)), remembered: meanWithoutSlowest(durations) };
        const { recent, remembered } = this.#cachedMeans;
        return this.#writeTimes.wereFast ? Math.max(recent, remembered) : recent;
    }
    #isTrafficHeavy(now) {
        const oldest = this.#pages.at(-heavyTraffic.pages);
        if (!oldest || now - oldest.at >= 1_000)
            return false;
        const partitions = new Set();
        return this.#pages.some(({ partition }) => partitions.add(partition).size >= heavyTraffic.partitions);
    }
}
exports.ClaimPolicy = ClaimPolicy;
/** Returns the mean of some durations without the slowest, so that one pause of the process does not make the handler look slow. */
function meanWithoutSlowest(durations) {
    if (durations.length <= 1)
        return durations[0] ?? Infinity;
    return (durations.reduce((sum, ms) => sum + ms) - Math.max(...durations)) / (durations.length - 1);
}
