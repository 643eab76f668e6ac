// A window tracks the "open" records of one partition of a concurrent worker: those that have been read, and are not finished. It
// decides which of them may be handled concurrently, and which offsets can be committed. It has no clock, makes no request, and
// keeps no content. `PoolPartition` (pool_partition.ts) drives it.
//
// A record is opened by `add`. It is "queued" while an earlier open record has the same key, and then "ready". `take` puts it "in
// flight". From there, `finish` ends it, or `fail` makes it "delayed" until `wake` makes it ready again. A record that has never
// failed is "untried".
//
// Failures change the order and the pace of attempts in three ways, which are independent of each other:
//
// - After any failure, new records are tried between the old ones (`hasRecentFailure`).
// - After many failures without a success, a circuit breaker slows all attempts down (`isBreakerOpen`).
// - If one key keeps failing while others succeed, its records may lose their retries (`isKeyAtFault`).
//
// The window stores "runs" of consecutive records with the same key. A bulk import for one key therefore takes one entry, and
// reading can continue to other keys.
//
// It is a port of the Go package store/window, which gives the reasons for its rules, and passes the same test cases.
import { covers, search } from "./ranges.js";
/** The server accepts a done offset only if it is less than this far beyond the committed position. */
const maxAhead = 1_000_000;
/** The window's circuit breaker opens when this many first attempts have failed since the last success. */
const breakerThreshold = 10;
/** After a first attempt has failed, that failure counts as recent until this many first attempts have succeeded. */
const successesToRecover = 10;
export class Window {
    /** The window's capacity. Each run and each range in `#ahead` counts as one. */
    #size;
    /** The runs in offset order, which is the order in which they are added. */
    #runs = new Set();
    #byFirst = new Map();
    #keys = new Map();
    /** The run with the lowest open offset. */
    #lowest;
    /** An iterator over the runs after the lowest. It is kept, because a new iterator would have to skip all deleted entries. */
    #higher = this.#runs.values();
    #newestRun;
    #length = 0;
    #failing = 0;
    /** The next offset to read. Every offset before it is open or done. */
    #next = 0;
    /** The ranges of offsets that were already done when the partition was claimed, and that reading has not reached yet. */
    #ahead;
    /** True if no run has been opened since reading passed one of those ranges. `#free` then allows one more run. */
    #afterGap = false;
    /** The two queues of ready runs. Each is sorted by the number of failures, and then by offset. */
    #untried = [];
    #retries = [];
    #attempts = 0;
    /** The highest number of an attempt that has succeeded. */
    #newestAcceptedAttempt = 0;
    /** The number of first attempts that have failed since the last success. */
    #failedFirstAttempts = 0;
    /** How many more first attempts must succeed before the last failure is no longer recent. */
    #successesNeeded = 0;
    #tookNewest = false;
    /**
     * `first` is the offset at which the claim starts, and `done` has the later offsets that are already done. `maxRanges` is the
     * server's limit on done ranges. The capacity is one less, so that every commit fits: at most one done range follows each run,
     * and a dead letter for the oldest record can add one more.
     */
    constructor(first, done, maxRanges) {
        this.#size = maxRanges - 1;
        this.#ahead = [...done];
        this.pass(first);
    }
    /** The offset at which reading continues. It is never one that is done. */
    get next() {
        return this.#next;
    }
    /** The lowest open offset, or `next` if no record is open. */
    get position() {
        return this.#lowest?.first ?? this.#next;
    }
    /** The number of open records. */
    get length() {
        return this.#length;
    }
    get runs() {
        return this.#runs.size;
    }
    /** The number of open records that have failed. */
    get failing() {
        return this.#failing;
    }
    /** How many more runs may fit. */
    get room() {
        return this.#inReach(this.#next) ? this.#free : 0;
    }
    /** True while the circuit breaker is open. The caller should then start at most one attempt a second. */
    get isBreakerOpen() {
        return this.#failedFirstAttempts >= breakerThreshold;
    }
    /**
     * True after a recent failure. Bad records often come in bursts, so the caller should then keep reading even while untried
     * records are ready. That lets `take` try newer records beyond the burst.
     */
    get hasRecentFailure() {
        return this.#successesNeeded > 0;
    }
    /**
     * Opens a record, unless it is open or done already. Records must come in ascending order. Returns false if it does not
     * fit. The caller must then neither add a later record nor pass this one, which would count it as done.
     */
    add(offset, key) {
        if (offset >= this.#next && !covers(this.#ahead, offset)) {
            const run = this.#newestRun;
            // A record fits if it extends the newest run, which takes no new entry, or if an entry is free. It also fits if it lies beyond
            // the first range in `#ahead`, because passing that range frees its entry.
            const joins = run?.key !== undefined && run.key.id === key && run.last + 1 === offset;
            const passesRange = (this.#ahead[0]?.[1] ?? Infinity) < offset;
            if (!this.#inReach(offset) || !(joins || passesRange || this.#free > 0))
                return false;
            this.pass(offset);
            if (joins)
                run.last = offset;
            else
                this.#open(offset, key);
            this.#length++;
        }
        this.pass(offset + 1);
        return true;
    }
    /** Notes that reading has reached an offset. Every earlier offset that was not added counts as done. */
    pass(offset) {
        this.#next = Math.max(this.#next, offset);
        for (let range = this.#ahead[0]; range && range[0] <= this.#next; range = this.#ahead[0]) {
            this.#next = Math.max(this.#next, range[1] + 1);
            this.#ahead.shift();
            this.#afterGap = true;
        }
    }
    /**
     * Like `pass`, but returns how many of the offsets that it passes were not done yet. The caller reports those as deleted by
     * retention.
     */
    skip(offset) {
        if (offset <= this.#next)
            return 0;
        const done = this.#ahead.reduce((sum, [first, last]) => sum + Math.max(0, Math.min(last + 1, offset) - first), 0);
        const skipped = offset - this.#next - done;
        this.pass(offset);
        return skipped;
    }
    canTake(mayRetry) {
        return this.#untried.length > 0 || (mayRetry && this.#retries.length > 0);
    }
    /**
     * Chooses a ready record, and marks it as in flight. Retries go first if `mayRetry` allows them, followed by untried records,
     * oldest first. After a recent failure, it alternates between the oldest and the newest untried record. While the circuit
     * breaker is open, the newest untried record goes before all others.
     */
    take(mayRetry) {
        let run = mayRetry && !(this.isBreakerOpen && this.#untried.length > 0) ? this.#retries.shift() : undefined;
        if (!run && this.#untried.length > 0) {
            this.#tookNewest = this.isBreakerOpen || (this.hasRecentFailure && !this.#tookNewest);
            run = this.#tookNewest ? this.#untried.pop() : this.#untried.shift();
        }
        if (!run)
            return undefined;
        run.state = "in flight";
        run.lastAttempt = ++this.#attempts;
        return { offset: run.first, key: run.key?.id, failures: run.failures, newest: run.failures === 0 && this.#tookNewest };
    }
    /** Counts a failed attempt, and delays the record until `wake` is called. It ignores a record that is not in flight. */
    fail(offset) {
        const run = this.#byFirst.get(offset);
        if (run?.state !== "in flight")
            return;
        run.state = "delayed";
        if (run.failures++ > 0)
            return;
        run.firstFailedAtAttempt = this.#attempts;
        this.#successesNeeded = successesToRecover;
        this.#failedFirstAttempts++;
        this.#failing++;
    }
    /** Like `fail`, but counts no failure. It is for a record whose attempt was never made. */
    postpone(offset) {
        const run = this.#byFirst.get(offset);
        if (run?.state === "in flight")
            run.state = "delayed";
    }
    wake(offset) {
        const run = this.#byFirst.get(offset);
        if (run?.state === "delayed")
            this.#makeReady(run);
    }
    /**
     * Marks the first record of a run as done. `accepted` is false if the handler has not succeeded with it, as when it was erased
     * or trimmed. A success also closes the circuit breaker.
     */
    finish(offset, accepted) {
        const run = this.#byFirst.get(offset);
        if (!run)
            return;
        if (accepted)
            this.#noteAccepted(run);
        const wasFirstOfKey = run.state !== "queued";
        if (run.state === "ready")
            this.#readyQueueFor(run).splice(this.#sortedIndex(run), 1);
        if (run.failures > 0)
            this.#failing--;
        this.#length--;
        this.#byFirst.delete(offset);
        run.state = "queued";
        run.failures = run.lastAttempt = 0;
        if (++run.first <= run.last)
            this.#byFirst.set(run.first, run);
        else
            this.#close(run);
        const following = run.key && this.#firstOpen(run.key);
        if (following && wasFirstOfKey)
            this.#makeReady(following);
    }
    /** Finishes a record that has become a dead letter, and marks its key as failing; see `isKeyAtFault`. */
    giveUp(offset) {
        const run = this.#byFirst.get(offset);
        if (run?.key && run.failures > 0)
            run.key.failingSinceAttempt ||= run.firstFailedAtAttempt;
        this.finish(offset, false);
    }
    /**
     * Tells whether a record's key has had a dead letter and no success since, while other keys have succeeded. That rules out a
     * general outage.
     */
    isKeyAtFault(offset) {
        const failingSince = this.#byFirst.get(offset)?.key?.failingSinceAttempt ?? 0;
        return failingSince > 0 && this.#newestAcceptedAttempt > failingSince;
    }
    /**
     * Tells whether a record that has just failed should become a dead letter without retries. That is so if its key is at fault,
     * and other keys wait for the record. They do if the window is full, or if the record is before `awaitedOffset`, which the
     * partition must reach before added partitions can start.
     */
    shouldGiveUpEarly(offset, awaitedOffset) {
        if (this.room === 0)
            return this.isKeyAtFault(offset);
        return offset < awaitedOffset && this.dependsOnAwaitedOffset(offset);
    }
    /** Tells whether the awaited offset decides the result of `shouldGiveUpEarly`. */
    dependsOnAwaitedOffset(offset) {
        return this.isKeyAtFault(offset) && this.room > 0 && !this.#hasNewFailingKey();
    }
    /** Tells whether a key has begun to fail since the latest success, which then no longer rules out an outage. */
    #hasNewFailingKey() {
        for (const { first, failingSinceAttempt } of this.#keys.values()) {
            const failingSince = failingSinceAttempt || (first.failures > 0 ? first.firstFailedAtAttempt : 0);
            if (failingSince >= this.#newestAcceptedAttempt)
                return true;
        }
        return false;
    }
    /** Closes the circuit breaker. */
    closeBreaker() {
        this.#failedFirstAttempts = 0;
    }
    /** Returns the position, and the done offsets after it as far as they can be stored. It looks at every run. */
    progress() {
        const nextOffset = this.position;
        const done = [];
        const add = (first, last) => {
            const end = Math.min(last, nextOffset + maxAhead - 1);
            if (first <= end)
                done.push([first, end]);
        };
        let from = nextOffset;
        for (const { first, last } of this.#runs) {
            add(from, first - 1);
            from = last + 1;
        }
        add(from, this.#next - 1);
        for (const [first, last] of this.#ahead)
            add(first, last);
        return { nextOffset, done };
    }
    #open(offset, id) {
        const key = id === undefined ? undefined : this.#keys.get(id);
        const run = {
            first: offset,
            last: offset,
            key,
            nextOfKey: undefined,
            state: "queued",
            failures: 0,
            lastAttempt: 0,
            firstFailedAtAttempt: 0,
        };
        this.#runs.add(run);
        this.#byFirst.set(offset, run);
        if (!this.#lowest) {
            this.#higher = this.#runs.values();
            this.#lowest = this.#higher.next().value;
        }
        this.#newestRun = run;
        this.#afterGap = false;
        if (key) {
            key.last.nextOfKey = run;
            key.last = run;
            return;
        }
        if (id !== undefined) {
            run.key = { id, first: run, last: run, failingSinceAttempt: 0 };
            this.#keys.set(id, run.key);
        }
        this.#makeReady(run);
    }
    #close(run) {
        this.#runs.delete(run);
        if (run === this.#newestRun)
            this.#newestRun = undefined;
        if (run === this.#lowest)
            this.#lowest = this.#higher.next().value;
    }
    /** Returns the run with a key's first open record. If there is none, it forgets the key. */
    #firstOpen(key) {
        let run = key.first;
        while (run && run.first > run.last)
            run = run.nextOfKey;
        if (run)
            key.first = run;
        else
            this.#keys.delete(key.id);
        return run;
    }
    #noteAccepted(run) {
        this.#newestAcceptedAttempt = Math.max(this.#newestAcceptedAttempt, run.lastAttempt);
        this.closeBreaker();
        if (run.failures === 0 && this.hasRecentFailure)
            this.#successesNeeded--;
        if (run.key)
            run.key.failingSinceAttempt = 0;
    }
    #makeReady(run) {
        this.#readyQueueFor(run).splice(this.#sortedIndex(run), 0, run);
        run.state = "ready";
    }
    #readyQueueFor(run) {
        return run.failures === 0 ? this.#untried : this.#retries;
    }
    #sortedIndex(run) {
        return search(this.#readyQueueFor(run), (other) => (other.failures - run.failures || other.first - run.first) >= 0);
    }
    /**
     * How many more runs fit. One always fits if no record is open, or directly after a range from `#ahead`. After a restart, those
     * ranges may fill the whole window, and the unfinished records between them must still be read.
     */
    get #free() {
        return Math.max(this.#size - this.#runs.size - this.#ahead.length, !this.#lowest || this.#afterGap ? 1 : 0);
    }
    #inReach(offset) {
        return !this.#lowest || offset - this.#lowest.first < maxAhead;
    }
}
