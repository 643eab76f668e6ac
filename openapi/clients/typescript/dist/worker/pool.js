// The main loop of a worker with a concurrency above 1. It claims partitions, and distributes its permits among them. Each
// handler call needs a permit, and there are as many as the option `concurrency` says.
//
// A partition's `window` tracks its "open" records, which have been read and are not finished. A partition is:
//
// - `idle` if it has no open record, and none to read.
// - `draining` if it starts no more calls, so that another worker can take it once the running calls have ended.
// - `leaving` if it is being released, or its lease is lost.
// - `active` otherwise.
import { onAbort } from "../runtime/abort.js";
import { Claims, claimWaitMs } from "./claim.js";
import { busyMs, keepMs } from "./claim_policy.js";
import { Commits } from "./commit.js";
import { Condition } from "./condition.js";
import { Handover } from "./handover.js";
import { PoolCommitter } from "./pool_commits.js";
import { AwaitedOffsets } from "./pool_growth.js";
import { PoolPartition } from "./pool_partition.js";
/** Even a worker without a free permit claims this often. Otherwise its first partition could keep all others waiting. */
const claimEveryMs = 10_000;
/**
 * After it has drained a partition for other workers, a worker without a free permit waits this long before it claims. Otherwise
 * it would take that partition back.
 */
const claimPauseMs = 1_000;
/** The most records that a claim asks for. */
const claimRecords = 500;
const smallPageRecords = 32;
/**
 * Tells whether a page in a full response probably has all of its partition's records, so that no further read is needed.
 *
 * The server stops leasing at the partition that fills the response, so small pages before that one are rarely cut, and a later
 * claim brings any rest. Reading hundreds of such partitions would take so long that the next response is full too, and a worker
 * that fell behind once would stay behind.
 */
const isProbablyWhole = (grant, all) => grant !== all.at(-1) && grant.claim.records.length < smallPageRecords && !grant.claim.done;
export class PoolDispatcher {
    job;
    claims;
    committer;
    offers;
    awaitedOffsets;
    #commits;
    #handover;
    #condition = new Condition();
    /**
     * The leased partitions, each with a promise that resolves when its `run` has ended. The one that has waited longest for a
     * permit is first.
     */
    #held = new Map();
    #permits;
    #freePermits;
    /** The number of running calls that are retries. */
    #retrying = 0;
    /** When a call last began. */
    #lastStartAt = 0;
    /** When a partition last had an open record. */
    #lastRecordAt = 0;
    /** When a partition was last being drained early, so that another worker could take it. */
    #sparedAt = -Infinity;
    /** The hash seed is random, so that no sender can craft record keys that collide with another sender's keys and block them. */
    #seed = Math.floor(Math.random() * 2 ** 32);
    constructor(job, name, concurrency) {
        this.job = job;
        this.claims = new Claims(job, name);
        this.#commits = new Commits(job, this.claims);
        this.committer = new PoolCommitter(job, this.#commits, this.startReadyCalls);
        this.offers = this.#commits.offers;
        this.awaitedOffsets = new AwaitedOffsets(job, this.claims);
        this.#handover = new Handover(this.claims);
        this.#freePermits = this.#permits = concurrency;
    }
    async run() {
        const unlisten = onAbort(this.job.stop, () => this.#condition.notify());
        const reviews = setInterval(() => this.#review(), busyMs);
        await this.#claimLoop().catch(this.job.fail);
        clearInterval(reviews);
        unlisten();
        await Promise.all(this.#held.values());
        await this.committer.close();
        await this.#commits.close();
        await this.claims.close();
    }
    /** Hands out the free permits round-robin to the partitions that have a record ready, and starts those calls. */
    startReadyCalls = () => {
        // A partition that starts an attempt moves to the end of the map, where the loop meets it again.
        for (const [partition, run] of this.#held) {
            if (this.#freePermits === 0)
                return;
            // Retries take at most half of the permits, so that failing records leave capacity for the others.
            const call = partition.start(this.#retrying < Math.max(1, this.#permits >> 1));
            if (!call)
                continue;
            const retries = call.retry ? 1 : 0;
            this.#freePermits--;
            this.#retrying += retries;
            this.#lastStartAt = this.#lastRecordAt = call.began;
            this.#held.delete(partition);
            this.#held.set(partition, run);
            call.ended.then(() => {
                this.#freePermits++;
                this.#retrying -= retries;
                const ms = performance.now() - call.began;
                this.#handover.noteCall(ms);
                this.claims.policy.noteHandlerTime(ms);
                this.startReadyCalls();
            });
        }
        if (this.#freePermits > 0)
            this.#condition.notify();
    };
    /** Returns a 53-bit hash of a record key. If two keys collide, their records merely wait for each other. */
    hash(key) {
        let [low, high] = [this.#seed, ~this.#seed];
        for (let i = 0; i < key.length; i++) {
            low = Math.imul(low ^ key.charCodeAt(i), 0x9e3779b1);
            high = Math.imul(high ^ key.charCodeAt(i), 0x85ebca6b);
            low ^= low >>> 15;
            high ^= high >>> 13;
        }
        return (high >>> 11) * 2 ** 32 + (low >>> 0);
    }
    /**
     * Claims partitions until the worker stops. It claims again when a permit is free, or when the last claim has brought partitions
     * and few are busy. Otherwise it claims again after `claimEveryMs`.
     */
    async #claimLoop() {
        const { stop } = this.job;
        const hasFewBusyPartitions = () => [...this.#held.keys()].filter(({ idle, leaving }) => !idle && !leaving).length < this.#permits;
        const wantsMore = () => hasFewBusyPartitions() && performance.now() > this.#sparedAt + claimPauseMs;
        while (!stop.aborted) {
            const waitMs = this.#freePermits > 0 ? claimWaitMs : 0; // new work should rather go to a program with a free permit
            const claimed = await this.claims.claim(claimRecords, waitMs, this.#freePermits);
            for (const grant of claimed)
                this.#addPartition({ ...grant, atEnd: grant.atEnd || isProbablyWhole(grant, claimed) });
            this.startReadyCalls();
            // Fast calls take all permits for a moment. A claim in that moment would ask for too few partitions.
            if (claimed.length > 1)
                await this.#condition.waitUntil(() => stop.aborted || this.#freePermits === this.#permits, 1);
            await this.#condition.waitUntil(() => stop.aborted || this.#freePermits > 0 || (claimed.length > 0 && wantsMore()), claimEveryMs);
        }
    }
    #addPartition(claimed) {
        const earlier = [...this.#held.keys()].filter(({ lease }) => lease.partition === claimed.lease.partition);
        const partition = new PoolPartition(this, claimed, earlier.flatMap(({ calls }) => [...calls]));
        const run = partition.run().catch(this.job.fail);
        this.#held.set(partition, run.then(() => void this.#held.delete(partition)));
    }
    /** Tells whether a partition was claimed together with others, and the handler has since become too slow to get to it. */
    #isSurplus({ lease, calls, window, unstartedSince = Infinity }, isBusy) {
        // A partition with a failing record is kept, because the next worker would count its attempts from 1 again.
        if (!lease.sharesMember || this.#freePermits > 0 || calls.size > 0 || window.failing > 0)
            return false;
        return isBusy || performance.now() > unstartedSince + busyMs;
    }
    /**
     * Tells whether a partition that was claimed together with others may go to another worker sooner than `Handover` would
     * normally allow. That is the case if it waits for a permit, while the other waiting partitions have at least two records for
     * each permit.
     */
    #canSpare(partition, held) {
        const waitsForPermit = ({ active, window }) => this.#freePermits === 0 && active && window.canTake(false);
        if (!partition.lease.sharesMember || !waitsForPermit(partition) || !this.claims.policy.sharesBacklogEarly())
            return false;
        const waiting = held.filter((other) => other !== partition && waitsForPermit(other));
        return waiting.reduce((records, { window }) => records + window.length, 0) >= 2 * this.#permits;
    }
    /** Runs periodically, and decides which partitions to release. */
    #review() {
        const now = performance.now();
        const held = [...this.#held.keys()].filter(({ leaving }) => !leaving);
        if (held.some(({ window }) => window.length > 0))
            this.#lastRecordAt = now;
        // The worker is busy if all permits are taken, and no call has started for a while.
        const isBusy = this.#freePermits === 0 && now > this.#lastStartAt + busyMs;
        // Keeping an idle partition saves a claim when its next record arrives. A worker that is busy, or has had no record for a long
        // time, leaves those partitions to others.
        const idleToKeep = isBusy || now > this.#lastRecordAt + keepMs || !this.claims.keepsIdle ? 0 : this.claims.policy.maxKept;
        for (const partition of held.filter(({ idle }) => idle).slice(idleToKeep))
            partition.leave();
        try {
            for (const partition of held) {
                if (this.#isSurplus(partition, isBusy))
                    partition.leave();
                const canSpare = this.#canSpare(partition, held);
                this.#handover.review(partition, held, canSpare);
                if (canSpare && partition.draining)
                    this.#sparedAt = now;
                partition.pages.dropOld();
                partition.reportTrimmed();
            }
        }
        catch (error) {
            this.job.fail(error); // the program's `onTrimmed` has thrown
        }
        this.startReadyCalls();
        this.#condition.notify();
    }
}
