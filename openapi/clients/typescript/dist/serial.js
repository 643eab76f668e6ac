// The loop of a worker that handles one record at a time, in the order of its partition.
//
// Pages come from claims, and from reads that wait in the partitions which the worker keeps. A round handles the pages
// that have come, and ends with one commit for all of them.
import { onAbort } from "./abort.js";
import { Bell } from "./bell.js";
import { Commits } from "./commits.js";
import { blamesContent, isRefusal } from "./errors.js";
import { countFailure, storeLetter } from "./failures.js";
import { busyMs, claimWaitMs, keepMs, Leases, maxKept } from "./leases.js";
import { maxAgeMs, pageOf, readPage } from "./pages.js";
import { decode } from "./record.js";
/** A round ends after so much time, or so many results. Then its work is committed, and other partitions get their turn. */
const roundMs = 1_000;
const roundChars = 256 << 10;
/** A commit that takes this long goes to a bucket or a cluster. */
const slowCommitMs = 20;
export class SerialWorker {
    #of;
    #leases;
    #commits;
    #bell = new Bell();
    #maxRecords;
    #queue = [];
    /** The turns whose first record has failed, each with the time of its next attempt. */
    #failing = new Map();
    /** The partitions that have caught up. Aborting ends the read that waits there. */
    #kept = new Map();
    #claiming;
    /** How many records to fetch at once. */
    #limit;
    #lastRecordAt = 0;
    #commitMs = 0;
    constructor(of, name) {
        this.#of = of;
        this.#leases = new Leases(of, name);
        this.#commits = new Commits(of, this.#leases);
        this.#maxRecords = this.#limit = of.options.maxRecords ?? 1_000;
    }
    async run() {
        const unlisten = onAbort(this.#of.stop, () => this.#bell.ring());
        await this.#workOn().catch(this.#of.fail);
        unlisten();
        this.#giveBackWaiting();
        await this.#claiming;
        await this.#commits.close();
        await this.#leases.close();
    }
    async #workOn() {
        const { stop } = this.#of;
        while (!stop.aborted) {
            // A new claim ends when a retry is due. Waiting for it keeps slow retries from starving the other partitions.
            const patienceMs = this.#claim() ? Infinity : this.#msToRetry();
            await this.#bell.until(() => stop.aborted || this.#queue.length > 0 || !this.#claiming, patienceMs);
            await this.#round(() => this.#nextQueued());
            for (const [turn, retryAt] of [...this.#failing]) {
                if (turn.lease.lost || retryAt <= performance.now())
                    await this.#retry(turn);
            }
        }
    }
    /** Begins a claim in the background, unless one is under way or work is waiting. Returns whether it has. */
    #claim() {
        if (this.#claiming || this.#queue.length > 0)
            return false;
        this.#claiming = this.#claimWhileKeepingUp()
            .catch(this.#of.fail)
            .then(() => {
            this.#claiming = undefined;
            this.#bell.ring();
        });
        return true;
    }
    /**
     * A worker that keeps partitions is not busy. So after a partition with only a few records, it claims the next at once.
     * Where writes are slow, a second series of claims runs beside the first, or 16 partitions would take seconds.
     */
    async #claimWhileKeepingUp(isSecond = false) {
        let second;
        for (let again = true; again;) {
            const limit = this.#limit;
            const got = await this.#leases.claim(limit, Math.round(Math.min(claimWaitMs, this.#msToRetry())));
            if (!got)
                break;
            const atEnd = got.claim.records.length < limit && !got.claim.done;
            this.#enqueue(got.lease, { ...pageOf(got.lease, got.claim), atEnd });
            again = atEnd && this.#kept.size > 0 && this.#failing.size === 0 && this.#leases.held.size < maxKept;
            this.#bell.ring();
            if (again && !isSecond && this.#commitMs > slowCommitMs)
                second ??= this.#claimWhileKeepingUp(true).catch(this.#of.fail);
        }
        await second;
    }
    #msToRetry() {
        return Math.max(0, Math.min(...this.#failing.values()) - performance.now());
    }
    #enqueue(lease, page) {
        this.#lastRecordAt = page.at;
        this.#queue.push({ lease, page, results: [], failures: 0 });
    }
    /** Returns the next page, but none whose records may have been erased since, or may belong to another worker. */
    #nextQueued() {
        for (let turn = this.#queue.shift(); turn; turn = this.#queue.shift()) {
            const { lease, page } = turn;
            if (!lease.lost && !this.#leases.isOverdue(lease) && performance.now() - page.at < maxAgeMs)
                return turn;
            this.#leases.drop(lease);
        }
        return undefined;
    }
    /** Tries a failed record again, unless it has been erased: no handler or dead letter may get it then. */
    async #retry(turn) {
        const { lease, page } = turn;
        this.#failing.delete(turn);
        const from = page.nextOffset - 1;
        const now = await readPage(this.#of, lease, { from, limit: 1, deadline: 0, signal: this.#of.stop }).catch(() => { }); // then it is tried as usual
        if (now && !now.trimmed && now.nextOffset > from && now.records[0]?.offset !== from)
            page.records = [];
        const turns = [turn];
        await this.#round(() => turns.pop());
    }
    /** Handles the pages that `next` returns, and commits them. */
    async #round(next) {
        const began = performance.now();
        const turns = await this.#handle(next);
        if (turns.length === 0)
            return;
        const quick = performance.now() - began < busyMs;
        if (!quick)
            this.#giveBackWaiting(); // a handler that never awaits has kept the timer from doing so
        const keeps = ({ lease, page, results, failure }) => quick && !failure && !lease.lost && lease.cursor && page.atEnd && !page.closed && results.length === page.records.length;
        // No partition has to be released, so the next claim need not wait for the commit.
        if (turns.every(keeps) && this.#failing.size === 0)
            this.#claim();
        const storing = performance.now();
        await this.#store(turns);
        this.#commitMs = performance.now() - storing;
        for (const turn of turns) {
            const { lease, page, failure } = turn;
            if (failure && !lease.lost && (await this.#retryLater(turn, failure.error)))
                continue;
            if (keeps(turn) && this.#kept.size < maxKept / (this.#of.options.workers ?? 1))
                void this.#keep(lease, page.nextOffset);
            else
                this.#leases.drop(lease, page.records.length > 0);
        }
    }
    async #handle(next) {
        const { handle, stop, options } = this.#of;
        const end = performance.now() + roundMs;
        const turns = [];
        let [count, chars] = [0, 0];
        const isOver = () => count > 0 && (count >= this.#maxRecords || chars > roundChars || performance.now() > end);
        const busy = setInterval(() => this.#giveBackWaiting(), busyMs);
        for (let turn = next(); turn; turn = isOver() || stop.aborted ? undefined : next()) {
            const { lease, page, results } = turn;
            turns.push(turn);
            for (const record of page.records) {
                if (lease.lost || stop.aborted || isOver())
                    break;
                try {
                    const sent = await handle(decode(lease.partition, record, options.raw));
                    for (const { json } of sent)
                        chars += json.length;
                    results.push(sent);
                    count++;
                }
                catch (error) {
                    turn.failure = { error };
                    break;
                }
            }
            // A slow handler should not fetch records that it will not get to.
            this.#limit = Math.min(this.#maxRecords, 2 * (results.length === page.records.length ? this.#limit : Math.max(count, 1)));
        }
        clearInterval(busy);
        return turns;
    }
    /** Commits a round with one request. If the server refuses that, it finds out which partition is to blame. */
    async #store(all) {
        const turns = all.filter(({ lease, page, results }) => !lease.lost && (results.length > 0 || page.records.length === 0));
        if (turns.length > 1) {
            try {
                const failure = await this.#commit(turns.map((turn) => [turn, turn.results]));
                if (!failure)
                    return;
                // If it may yet be stored, smaller transactions could store the same results again.
                if (!isRefusal(failure))
                    for (const { lease } of turns)
                        lease.lose(failure);
            }
            catch (error) {
                if (!isRefusal(error))
                    throw error;
            }
        }
        for (const turn of turns)
            turn.failure = (await this.#storeAlone(turn, turn.results)) ?? turn.failure;
    }
    /**
     * Commits records with their results, in parts if the server refuses the whole. If it refuses the results of a single
     * record, that is a failed attempt where dead letters are kept, and it is returned. Otherwise no retry could help, and
     * it is thrown.
     */
    async #storeAlone(turn, results) {
        if (turn.lease.lost)
            return undefined;
        try {
            const failure = await this.#commit([[turn, results]]);
            if (failure)
                turn.lease.lose(failure); // the next claim shows what is committed, and fences attempts that are still under way
            return undefined;
        }
        catch (error) {
            const half = results.length >> 1;
            if (half > 0)
                return (await this.#storeAlone(turn, results.slice(0, half))) ?? this.#storeAlone(turn, results.slice(half));
            const badResult = results.flat().length > 0 && blamesContent(error);
            if (badResult && this.#of.options.deadLetterTopic)
                return { error };
            throw error;
        }
    }
    /** Commits the first records of pages, one for each list of results. Returns the error of a transaction that has failed. */
    async #commit(shares) {
        const parts = shares.map(([{ lease, page }, results]) => {
            return { lease, nextOffset: page.records[results.length]?.offset ?? page.nextOffset, done: [], records: results.flat() };
        });
        if (parts.some(({ records }) => records.length > 0)) {
            const failure = await this.#commits.transact(parts);
            if (failure)
                return failure;
        }
        else
            await this.#commits.commit(parts);
        for (const [turn, results] of shares) {
            if (turn.lease.lost)
                continue;
            turn.page.records = turn.page.records.slice(results.length);
            turn.results = [];
            turn.failures = 0;
        }
        return undefined;
    }
    /** Counts a failure at the first record. Returns false if the record has become a dead letter instead. */
    async #retryLater(turn, error) {
        const { lease, page } = turn;
        const [record] = page.records;
        if (!record)
            return false;
        const failures = turn.failures + 1;
        const { delayMs, letters } = countFailure(this.#of, { partition: lease.partition, record, attempt: failures, error });
        Object.assign(page, { records: [record], nextOffset: record.offset + 1, atEnd: false });
        if (!letters) {
            this.#failing.set({ lease, page, results: [], failures }, performance.now() + delayMs);
            return true;
        }
        const failure = await storeLetter(letters, (letter) => this.#commit([[turn, [letter]]]));
        if (failure)
            lease.lose(failure);
        return false;
    }
    /** Waits for the next records of a partition that has caught up. */
    async #keep(lease, from) {
        const ended = new AbortController();
        const { signal } = ended;
        this.#kept.set(lease, ended);
        lease.onChange = () => lease.lost && ended.abort();
        let page;
        try {
            while (!page || (page.nextOffset <= from && !page.closed)) {
                const waitMs = Math.round(this.#lastRecordAt + keepMs - performance.now());
                if (waitMs <= 0)
                    break;
                page = await readPage(this.#of, lease, { from, limit: this.#limit, waitMs, deadline: 0, signal });
            }
        }
        catch { } // the next claim shows what is wrong, or waits until the server is back
        this.#kept.delete(lease);
        if (signal.aborted || !page || page.trimmed || page.nextOffset <= from)
            return this.#leases.giveBack(lease);
        this.#enqueue(lease, page);
        this.#bell.ring();
    }
    /** Lets other workers have the partitions that this one is too busy for. */
    #giveBackWaiting() {
        for (const [lease, ended] of this.#kept) {
            ended.abort();
            this.#leases.giveBack(lease);
        }
        for (const { lease } of this.#queue.splice(0))
            this.#leases.giveBack(lease);
    }
}
