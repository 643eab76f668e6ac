// The send buffer tracks the records that `send` has accepted until each is stored or has failed. It bounds their memory, and
// lets `flush` wait for them.
import { hasCode, invalid, OncelogError } from "../errors.js";
import { onExit } from "../runtime/process.js";
/** The approximate memory that a record needs besides its JSON. Counting it bounds the number of tiny records too. */
const overheadBytes = 256;
/**
 * A full buffer counts as stalled if no record has completed for this many timer ticks. Ticks are counted instead of time,
 * because a program that blocks the event loop for long causes only one tick.
 */
const stallTicks = 10;
const tickMs = 100;
const sizeOf = (record) => record.json.length + overheadBytes;
export class SendBuffer {
    #server;
    #maxBytes;
    /** The number of pending records, by topic. */
    #counts = new Map();
    #waiters = new Set();
    #bytes = 0;
    #accepted = 0;
    #failures = 0;
    /** The first error since the last flush. */
    #unreported;
    /** The first error of each topic since the last `flushTopic` for it. */
    #firstErrors = new Map();
    /** This timer runs from when the buffer is found full until the next record completes. `#ticks` counts its ticks. */
    #ticker;
    #ticks = 0;
    #cancelExitWarning = () => { };
    constructor(server, maxBytes = 32 << 20) {
        if (!(maxBytes > 0))
            throw invalid("bufferBytes must be a number above 0");
        this.#server = server;
        this.#maxBytes = maxBytes;
    }
    get isEmpty() {
        return this.#bytes === 0;
    }
    /** How many records have failed so far, including those that were never accepted. */
    get failures() {
        return this.#failures;
    }
    /**
     * Accepts a record, or throws "blocked". `send` cannot block its caller, and a correct program may send a million records
     * before it awaits the first. The size limit is therefore enforced only while the server is not accepting records.
     */
    add(record) {
        const bytes = this.#bytes + sizeOf(record);
        if (this.#bytes === 0)
            this.#cancelExitWarning = onExit(() => this.#warnOfUnstoredRecords());
        else if (bytes > this.#maxBytes)
            this.#checkProgress();
        this.#bytes = bytes;
        this.#counts.set(record.topic, (this.#counts.get(record.topic) ?? 0) + 1);
        let resolve;
        let reject;
        const result = new Promise((...ends) => {
            [resolve, reject] = ends;
        });
        return { record, deadline: this.#server.deadline(), number: this.#accepted++, partitionCount: undefined, result, resolve, reject };
    }
    resolve(pending, ack) {
        pending.resolve(ack);
        this.#remove(pending);
    }
    reject(pending, error) {
        pending.reject(error);
        this.noteError(pending.record.topic, error);
        for (const waiter of this.#waiters) {
            if (!covers(waiter, pending))
                continue;
            waiter.errors.push(error);
            // The flush throws this error to the program. The record's own promise must not also end it with an unhandled rejection.
            if (waiter.throwsErrors)
                pending.result.catch(() => { });
        }
        this.#remove(pending);
    }
    /** Removes and rejects the records whose deadline is before `time`. The queue must have the oldest record first. */
    rejectOverdue(queue, time, error) {
        const firstInTime = queue.findIndex(({ deadline }) => deadline >= time);
        const overdue = queue.splice(0, firstInTime < 0 ? queue.length : firstInTime);
        for (const pending of overdue)
            this.reject(pending, error);
        return overdue;
    }
    /** Remembers an error for the next `flush`, and for the next `flushTopic` of its topic. */
    noteError(topic, error) {
        this.#failures++;
        this.#unreported ??= { error };
        // The error of a topic is kept so that `closeTopic` can fail with it. That has no purpose once the topic is closed.
        if (hasCode(error, "topic-closed"))
            this.#firstErrors.delete(topic);
        else if (!this.#firstErrors.has(topic))
            this.#firstErrors.set(topic, error);
    }
    /**
     * Waits for the records that were sent to a topic so far, and returns their errors. If any of the topic's records has failed
     * since the last call, the earliest such error comes first.
     */
    async flushTopic(topic) {
        const errors = await this.#waitForRecords({ topic });
        if (this.#firstErrors.has(topic))
            errors.unshift(this.#firstErrors.get(topic));
        this.#firstErrors.delete(topic);
        return errors;
    }
    /** Waits for all records that were sent so far, and leaves their errors to the program. */
    async settled() {
        await this.#waitForRecords({});
    }
    /** Waits for the records that were sent so far, to one topic or to all, and returns their errors. */
    #waitForRecords({ topic, throwsErrors = false }) {
        const remaining = topic === undefined ? this.#count() : (this.#counts.get(topic) ?? 0);
        const errors = [];
        return new Promise((resolve) => {
            if (remaining === 0)
                resolve(errors);
            else
                this.#waiters.add({ topic, before: this.#accepted, remaining, throwsErrors, errors, end: () => resolve(errors) });
        });
    }
    /** Waits for all records that were sent so far. Throws the first error since the last flush. */
    async flush() {
        const errors = await this.#waitForRecords({ throwsErrors: true });
        // `#unreported` alone would not do, because a concurrent flush may have cleared it.
        if (this.#unreported)
            errors.unshift(this.#unreported.error);
        this.#unreported = undefined;
        if (errors.length > 0)
            throw errors[0];
    }
    #remove(pending) {
        const { topic } = pending.record;
        const others = (this.#counts.get(topic) ?? 0) - 1;
        if (others > 0)
            this.#counts.set(topic, others);
        else
            this.#counts.delete(topic);
        this.#bytes -= sizeOf(pending.record);
        if (this.#bytes === 0)
            this.#cancelExitWarning();
        if (this.#ticker !== undefined)
            clearInterval(this.#ticker);
        this.#ticker = undefined;
        this.#ticks = 0;
        if (this.#waiters.size === 0)
            return;
        for (const waiter of this.#waiters) {
            if (!covers(waiter, pending) || --waiter.remaining > 0)
                continue;
            this.#waiters.delete(waiter);
            waiter.end();
        }
    }
    /** Throws "blocked" if requests are failing, or if no record has completed for a while since the buffer became full. */
    #checkProgress() {
        this.#ticker ??= setInterval(() => this.#ticks++, tickMs);
        if (!this.#server.failing && this.#ticks < stallTicks)
            return;
        const detail = `this record was not sent, because the server is not taking records, and those that wait for it fill bufferBytes (${this.#maxBytes})`;
        throw new OncelogError({ code: "blocked", detail, outcome: "not-applied", retryable: true });
    }
    #count() {
        let count = 0;
        for (const each of this.#counts.values())
            count += each;
        return count;
    }
    #warnOfUnstoredRecords() {
        const count = this.#count();
        console.warn(`oncelog: the program has ended, and ${count} ${count === 1 ? "record" : "records"} may not be stored; await flush() before it exits`);
    }
}
const covers = ({ topic, before }, { record, number }) => number < before && (topic === undefined || topic === record.topic);
