"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.PoolCommitter = void 0;
// Sends a concurrent worker's commits from a single loop. Each iteration stores the progress of all its partitions, and the dead
// letters that are due.
//
// Each `PoolPartition` (pool_partition.ts) tells this loop when it has progress. The loop decides when to commit, and `Commits`
// (commit.ts) sends the requests. A partition's progress comes from its `Window` (window.ts): it is the position, and the ranges
// of later offsets that are done.
const errors_js_1 = require("../errors.js");
const condition_js_1 = require("./condition.js");
const failures_js_1 = require("./failures.js");
const ranges_js_1 = require("./ranges.js");
/** The delay before a commit that is not urgent. It lets one commit cover many records, and leaves time for claims. */
const delayMs = 100;
/** Each commit rewrites all ranges of a position, so a position with more than this many is committed only every `manyRangesMs`. */
const manyRanges = 500;
const manyRangesMs = 4_000;
/** The limits on the number and the total length of the dead letters in one transaction. */
const maxDeadLetters = 100;
const maxDeadLetterChars = 256 << 10;
const charsOf = ({ variants }) => variants[0]?.json.length ?? 0;
class PoolCommitter {
    #job;
    #commits;
    #onCommitted;
    #condition = new condition_js_1.Condition();
    /** The partitions that have progress which is not committed yet. */
    #changed = new Set();
    /** The partitions whose commit must not be delayed. `#waiters` has the callers of `commitAndWait`. */
    #urgent = new Set();
    #waiters = [];
    #deadLetters = [];
    /** The total length of the waiting dead letters. */
    #dueChars = 0;
    #closed = false;
    #loop;
    constructor(job, commits, onCommitted) {
        this.#job = job;
        this.#commits = commits;
        this.#onCommitted = onCommitted;
        this.#loop = this.#commitLoop();
    }
    /** True if more dead letters wait than a few transactions can take. They hold their records' content, so they must not pile up. */
    get isBehind() {
        return this.#dueChars > 4 * maxDeadLetterChars;
    }
    /** Ends the commit loop. Call it only when no partition waits for a commit any more. */
    async close() {
        this.#closed = true;
        this.#condition.notify();
        await this.#loop;
    }
    /** Commits a partition's progress after a short delay. */
    commitSoon(source) {
        this.#changed.add(source);
        this.#condition.notify();
    }
    /** Commits a partition's progress without that delay. */
    commitNow(source) {
        this.#urgent.add(source);
        this.#condition.notify();
    }
    /** Like `commitNow`, but waits for the commit. */
    commitAndWait(source) {
        this.commitNow(source);
        return new Promise((resolve) => this.#waiters.push(resolve));
    }
    /**
     * Stores the dead letter of a record, and marks its offset as done. Returns false if the record must still count as unfinished.
     */
    storeDeadLetter(source, offset, variants) {
        return new Promise((complete) => {
            const deadLetter = { source, offset, variants, complete };
            this.#deadLetters.push(deadLetter);
            this.#dueChars += charsOf(deadLetter);
            this.#condition.notify();
        });
    }
    async #commitLoop() {
        const cannotWait = () => this.#closed || this.#urgent.size > 0 || this.#deadLetters.length > 0;
        for (;;) {
            await this.#condition.waitUntil(() => cannotWait() || this.#changed.size > 0);
            await this.#condition.waitUntil(cannotWait, delayMs);
            if (this.#closed)
                return;
            const [urgent, waiters, deadLetters] = [this.#urgent, this.#waiters.splice(0), this.#takeDeadLetters()];
            this.#urgent = new Set();
            try {
                const sources = new Set(deadLetters.map(({ source }) => source));
                await this.#commitProgress(new Set([...urgent, ...sources]));
                await Promise.all(Array.from(sources, (source) => this.#commitDeadLetters(source, deadLetters.filter((each) => each.source === source))));
            }
            catch (error) {
                this.#job.fail(error);
            }
            for (const { complete } of deadLetters)
                complete(false); // no effect on those that have completed
            for (const resolve of waiters)
                resolve();
            this.#onCommitted();
        }
    }
    async #commitProgress(sources) {
        const now = performance.now();
        for (const source of this.#changed) {
            if ((source.lease.committed?.done.length ?? 0) <= manyRanges || now > source.committedAt + manyRangesMs)
                sources.add(source);
        }
        const all = Array.from(sources, (source) => ({ source, count: source.uncommitted, lease: source.lease, ...source.window.progress() }));
        for (const source of sources)
            this.#changed.delete(source);
        await this.#commits.commit(all.filter((commit) => !commit.lease.lost && isNew(commit, commit.lease.committed)));
        for (const { source, count } of all) {
            if (!source.lease.lost)
                source.uncommitted -= count;
            source.committedAt = now;
        }
    }
    /** Removes and returns as many dead letters as one transaction can take. */
    #takeDeadLetters() {
        let [count, chars] = [0, 0];
        for (const deadLetter of this.#deadLetters) {
            if (count === maxDeadLetters || (count > 0 && chars + charsOf(deadLetter) > maxDeadLetterChars))
                break;
            chars += charsOf(deadLetter);
            count++;
        }
        this.#dueChars -= chars;
        return this.#deadLetters.splice(0, count);
    }
    /**
     * Stores a partition's dead letters together with a commit of just their offsets. The server accepts that only while none of
     * those offsets is done. So no record gets a second dead letter, and after any failure they can safely be tried one by one.
     */
    async #commitDeadLetters({ lease }, deadLetters) {
        // `transact` returns undefined on success, so `together` is true if one transaction has stored them all.
        const together = deadLetters.length > 1 && !lease.lost && !(await this.#commits.transact([toCommit(lease, deadLetters)]).catch(() => true));
        for (const deadLetter of deadLetters)
            deadLetter.complete(together || (await this.#commitAlone(deadLetter)));
    }
    /** Stores one dead letter with a transaction of its own, and returns whether it is stored. */
    async #commitAlone(deadLetter) {
        const { lease, window } = deadLetter.source;
        if (lease.lost)
            return false;
        try {
            if (!(await (0, failures_js_1.storeFirstAcceptedVariant)(deadLetter.variants, (variants) => this.#commits.transact([toCommit(lease, [{ ...deadLetter, variants }])]))))
                return true;
        }
        catch (error) {
            // `crowded` means that the server has refused the partition's done ranges, so that only its position was committed. It then
            // has no space for this offset's range either. That does not stop the worker, which retries the record later.
            const crowded = lease.committed?.done.length === 0 && window.progress().done.length > 0;
            if (!(crowded && (0, errors_js_1.hasCode)(error, "invalid-argument")))
                throw error;
        }
        // A refusal as fenced usually means that the lease has ended, but the server also refuses the dead letter of an erased record
        // that way. Only the consumer's position shows what has happened.
        return this.#commits.isDone(lease, deadLetter.offset);
    }
}
exports.PoolCommitter = PoolCommitter;
const isNew = ({ nextOffset, done }, committed) => nextOffset !== committed?.nextOffset || (0, ranges_js_1.changedSince)(done, committed.done).length > 0;
/** Returns a commit with the first variant of each dead letter. It marks their offsets as done, and does not move the position. */
function toCommit(lease, deadLetters) {
    const done = deadLetters.map(({ offset }) => [offset, offset]).sort(([a], [b]) => a - b);
    return { lease, nextOffset: lease.position, done, records: deadLetters.flatMap(({ variants }) => variants.slice(0, 1)) };
}
