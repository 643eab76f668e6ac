// One leased partition of a concurrent worker. It reads ahead, calls the handler for its records, and retries those that fail.
//
// Its `Window` (window.ts) tracks the "open" records, which have been read and are not finished, and decides which may start
// next. The worker's dispatcher (pool.ts) calls `start` when it has a free "permit", which allows one handler call. The
// `PoolCommitter` (pool_commits.ts) commits the progress.
import { blamesProducer } from "../errors.js";
import { decodeCopy, keyByteString } from "../record.js";
import { onAbort, reasonOf } from "../runtime/abort.js";
import { pause } from "../server.js";
import { claimWaitMs } from "./claim.js";
import { Condition } from "./condition.js";
import { countFailure, logStoredDeadLetter } from "./failures.js";
import { indexOf, isTopicChange, PageCache, pageOf, pageRecords } from "./pages.js";
import { parseRanges } from "./ranges.js";
import { Window } from "./window.js";
/**
 * The time between two attempts while the window's circuit breaker is open, because many records have failed without a success
 * between them.
 */
const breakerPauseMs = 1_000;
/**
 * An unproven program can offer a partition only while none of its calls is running. So while the circuit breaker is open, its
 * attempts wait for the running call, and the delay counts from the end of that. They wait at most this long, because a call may hang.
 */
const maxWaitForOfferMs = 60_000;
/**
 * After a recent failure, the partition reads ahead to find newer records even while others are ready. This is the pause between
 * those reads. A page has up to 1 MiB, so it allows 16 MiB a second.
 */
const readAheadPauseMs = 64;
/**
 * The delay before the first read, if the claim has brought all records and the worker keeps no idle partitions. Fast calls
 * finish within this time, and the partition is then released without any read.
 */
const nextReadDelayMs = 20;
export class PoolPartition {
    lease;
    window;
    pages;
    calls = new Set();
    /** When the partition was claimed. It is undefined once its first call has begun. */
    unstartedSince = performance.now();
    uncommitted = 0;
    committedAt = 0;
    /** If true, the partition starts no more calls, and is released when its running calls have ended. */
    draining = false;
    #pool;
    #condition = new Condition();
    /** Aborted when the worker stops, the lease is lost, or the partition is released. */
    #leaving = new AbortController();
    /** The calls that are still running from earlier, lost leases of this partition, by their `id`. */
    #oldCalls = new Map();
    /** The number of dead letters that are not stored yet. */
    #pendingDeadLetters = 0;
    /** The read in flight, unless that is a long poll. */
    #reading;
    /** True if the window has got all records that the partition had at the last read. */
    #atEnd = false;
    /** True once the partition has been read to the end of a closed topic. */
    #closed = false;
    /** When the last call began, or in an unproven program failed. The open circuit breaker counts its delay from then. */
    #lastStart = -Infinity;
    /** True while a timer waits for the next attempt that the open circuit breaker allows. */
    #breakerTimer = false;
    /** The number of records that retention has deleted, and that have not been reported yet. */
    #trimmed = 0;
    constructor(pool, { lease, claim, atEnd }, oldCalls) {
        const { job, claims } = pool;
        this.#pool = pool;
        this.lease = lease;
        this.window = new Window(lease.position, parseRanges(claim.done), job.maxDoneRanges ?? 500);
        this.pages = new PageCache(job, lease, this.#leaving.signal);
        for (const { id, ended } of oldCalls) {
            this.#oldCalls.set(id, ended);
            ended.then(() => this.#oldCalls.delete(id));
        }
        this.#add(this.pages.keep({ ...pageOf(lease, claim), atEnd: atEnd && !claims.keepsIdle }));
        lease.onLost = () => this.leave();
    }
    get leaving() {
        return this.#leaving.signal.aborted;
    }
    /** True if the partition has no open record, and none to read. */
    get idle() {
        return this.#atEnd && this.window.length === 0;
    }
    /** True if the partition has work, and is neither being drained nor released. */
    get active() {
        return !this.idle && !this.draining && !this.leaving;
    }
    /**
     * True if no open record is ready, and the partition is reading ahead to find one that is. That happens in a long run of
     * records with the same key, because each waits for the one before it.
     */
    get readsPastRun() {
        return this.#reading !== undefined && !this.window.canTake(true);
    }
    /** True if no call is running, and no dead letter is being stored. */
    get #isQuiet() {
        return this.calls.size === 0 && this.#pendingDeadLetters === 0;
    }
    /** Works on the partition until it is released, and its calls have ended. */
    async run() {
        const { job, claims, committer } = this.#pool;
        const { lease } = this;
        const unlisten = onAbort(job.stop, () => this.leave());
        const reading = this.#readLoop().catch((error) => this.#failWith(error));
        const isQuiet = () => this.#isQuiet;
        const isDone = () => this.leaving || this.draining || (this.idle && (this.#closed || !claims.keepsIdle));
        await this.#condition.waitUntil(() => lease.lost !== undefined || (isQuiet() && isDone()));
        this.leave();
        unlisten();
        await this.#condition.waitUntil(() => lease.lost !== undefined || isQuiet()); // a call may have started before this function resumed
        if (!lease.lost)
            await committer.commitAndWait(this);
        try {
            claims.endLease(lease, this.uncommitted > 0 || !isQuiet());
            this.reportTrimmed();
        }
        finally {
            await Promise.all([reading, this.#condition.waitUntil(isQuiet)]);
        }
    }
    /**
     * Starts a handler call if a record is ready for one. Unless `mayRetry` is true, it considers only records that have not
     * failed.
     */
    start(mayRetry) {
        while (this.active && this.uncommitted < this.#pool.job.maxRecords && this.window.canTake(mayRetry) && !this.#waitsForBreaker()) {
            const taken = this.window.take(mayRetry);
            const id = taken.key ?? -1 - taken.offset;
            const oldCall = this.#oldCalls.get(id);
            this.#condition.notify(); // the read loop may need to fetch more, if that was the last ready record
            if (!oldCall)
                return this.#call(taken, id);
            // A call from an earlier lease is still handling this key or record, so the record waits until that call has ended.
            this.window.postpone(taken.offset);
            oldCall.then(() => this.#wake(taken.offset));
        }
        return undefined;
    }
    /** Sets `draining`, which begins or cancels a drain. handover.ts decides when to do that. */
    drain(draining) {
        this.draining = draining;
        this.#condition.notify();
    }
    /** Starts no more calls, and releases the partition when its running calls have ended. Unlike a drain, this cannot be cancelled. */
    leave() {
        this.#leaving.abort();
        this.#condition.notify();
    }
    reportTrimmed() {
        const trimmed = this.#trimmed;
        this.#trimmed = 0;
        if (trimmed > 0)
            this.#pool.job.onTrimmed(this.lease.partition, trimmed);
    }
    #call(taken, id) {
        this.#lastStart = performance.now();
        this.unstartedSince = undefined;
        const ended = this.#attempt(taken)
            .catch((error) => this.#failWith(error))
            .then(() => {
            this.calls.delete(call);
            this.#offerIfWaiting();
            this.#condition.notify();
        });
        const call = { id, retry: taken.failures > 0, began: this.#lastStart, ended };
        this.calls.add(call);
        return call;
    }
    #offerIfWaiting() {
        if (this.#isQuiet && this.window.failing > 0 && !this.leaving)
            this.#pool.offers.offer(this.lease);
    }
    async #attempt(taken) {
        const { offset, failures } = taken;
        const { job, committer, offers } = this.#pool;
        const withdrawal = offers.withdraw(this.lease);
        if (withdrawal)
            await withdrawal;
        const record = await this.pages.record(taken);
        if (this.leaving)
            return;
        if (record) {
            try {
                await job.handle(decodeCopy(this.lease.partition, record, job.options.raw));
            }
            catch (error) {
                return this.#retryOrGiveUp(record, failures + 1, error);
            }
            this.uncommitted++;
            job.program.noteSuccess();
        }
        else {
            if (offset < this.pages.earliest)
                this.#trimmed++;
            this.#lastStart = -Infinity; // the handler was not called, so the next record need not wait for the circuit breaker
        }
        this.window.finish(offset, record !== undefined);
        if (this.uncommitted >= job.maxRecords / 2)
            committer.commitNow(this); // commit before `maxRecords` holds up any record
        else
            committer.commitSoon(this);
    }
    async #retryOrGiveUp(record, attempt, error) {
        const { job, committer, awaitedOffsets } = this.#pool;
        const { offset } = record;
        this.window.fail(offset);
        if (job.program.isUnproven)
            this.#lastStart = performance.now();
        // Cancel any drain. The next worker would count attempts from 1, so a record whose calls fail slowly would never become a
        // dead letter.
        this.drain(false);
        // If the record's key keeps failing and blocks other keys, the record becomes a dead letter without retries.
        // Whether the window is full is known only after the read in flight.
        if (this.#reading && this.window.isKeyAtFault(offset))
            await this.#reading;
        const needsLookup = job.options.deadLetterTopic && this.window.dependsOnAwaitedOffset(offset);
        const awaitedOffset = needsLookup ? await awaitedOffsets.of(this.lease.partition) : 0;
        const givesUpEarly = this.window.shouldGiveUpEarly(offset, awaitedOffset);
        const failure = { partition: this.lease.partition, record, attempt, error, givesUpEarly };
        const { delayMs, variants } = countFailure(job, failure);
        if (!variants)
            return this.#retryLater(offset, delayMs, error);
        const stored = this.#giveUp(failure, variants, delayMs);
        // Waiting for the dead letter holds this call's permit, which slows the worker down. That is wanted only if dead letters pile
        // up.
        if (committer.isBehind)
            await stored;
    }
    #retryLater(offset, delayMs, error) {
        const isProducerError = blamesProducer(error);
        this.#after(delayMs, () => {
            // A worker whose handler uses a fenced producer stops at a record's second attempt; see `countFailure`. While the circuit
            // breaker is open, all untried records go before any retry, at one a second. With a backlog, that worker would keep its
            // partitions for hours, so this closes the circuit breaker.
            if (isProducerError)
                this.window.closeBreaker();
            this.#wake(offset);
        });
    }
    /** Stores a record's dead letter. If that fails, the record is retried after `delayMs`. */
    async #giveUp(failure, variants, delayMs) {
        const { job, committer, startReadyCalls } = this.#pool;
        const { offset } = failure.record;
        this.#pendingDeadLetters++;
        if (await committer.storeDeadLetter(this, offset, variants)) {
            logStoredDeadLetter(job, failure);
            this.window.giveUp(offset);
            committer.commitSoon(this);
        }
        else
            this.#after(delayMs, () => this.#wake(offset));
        this.#pendingDeadLetters--;
        this.#offerIfWaiting();
        this.#condition.notify();
        startReadyCalls();
    }
    #wake(offset) {
        this.window.wake(offset);
        this.#pool.startReadyCalls();
    }
    /** Reads ahead while the window has space and needs records. It needs them if none is ready, or after a recent failure. */
    async #readLoop() {
        const { window, pages } = this;
        const { committer, startReadyCalls } = this.#pool;
        const needsRecords = () => !window.canTake(false);
        if (this.#atEnd)
            await this.#condition.waitUntil(() => this.leaving, nextReadDelayMs);
        while (!this.#closed) {
            const wantsRecords = () => needsRecords() || window.hasRecentFailure;
            await this.#condition.waitUntil(() => this.leaving || (window.room > 0 && !this.draining && wantsRecords()));
            if (this.leaving)
                return;
            const [kept, { position }] = [pages.find(window.next), window];
            const fits = this.#add(kept ?? pages.keep(await this.#read()));
            if (window.position !== position && window.length === 0)
                committer.commitSoon(this); // it has skipped erased records
            this.#condition.notify();
            startReadyCalls();
            const { length } = window;
            if (!fits)
                await this.#condition.waitUntil(() => this.leaving || window.length < length);
            else if (!kept && !this.#atEnd)
                await this.#condition.waitUntil(() => this.leaving || needsRecords(), readAheadPauseMs);
        }
    }
    async #read() {
        const page = this.pages.read(this.window.next, pageRecords, this.#atEnd ? claimWaitMs : 0);
        if (!this.#atEnd)
            this.#reading = page.then(() => pause(0)).catch(() => { }); // the pause lets the window take the page
        return page.finally(() => {
            this.#reading = undefined;
        });
    }
    /** Adds the records of a page, and returns whether all of them fit. */
    #add(page) {
        const { window } = this;
        const { records, nextOffset, atEnd = false, closed = false } = page;
        this.#trimmed += window.skip(this.pages.earliest);
        let fits = true;
        for (let i = indexOf(page, window.next); fits && i < records.length; i++) {
            const record = records[i];
            const key = keyByteString(record);
            fits = window.add(record.offset, key === undefined ? undefined : this.#pool.hash(key));
        }
        if (fits)
            window.pass(nextOffset);
        this.#atEnd = fits && atEnd;
        this.#closed = fits && closed;
        return fits;
    }
    /** Tells whether the open circuit breaker delays the next attempt. If so, it sets a timer that tries again. */
    #waitsForBreaker() {
        if (!this.window.isBreakerOpen)
            return false;
        const waitsForCall = this.calls.size > 0 && this.#pool.job.program.isUnproven;
        const waitMs = this.#lastStart + (waitsForCall ? maxWaitForOfferMs : breakerPauseMs) - performance.now();
        if (waitMs > 0 && !this.#breakerTimer) {
            this.#breakerTimer = true;
            this.#after(Math.min(waitMs, breakerPauseMs), () => {
                this.#breakerTimer = false;
                this.#pool.startReadyCalls();
            });
        }
        return waitMs > 0;
    }
    /** Runs an action after a delay, unless the partition is being released by then. */
    #after(ms, action) {
        pause(ms, this.#leaving.signal).then(() => this.leaving || action());
    }
    /** Stops all workers with an error, unless that error is expected. */
    #failWith(error) {
        if (this.leaving && error === reasonOf(this.#leaving.signal))
            return; // an aborted read that is no longer needed
        if (!isTopicChange(error))
            this.#pool.job.fail(error); // a change of the topic only ends the lease
    }
}
