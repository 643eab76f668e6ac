"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.SendBuffer = void 0;
// The records that `send` has taken and that have no outcome yet: how much they hold, and who waits for them.
const errors_js_1 = require("../errors.js");
const process_js_1 = require("../runtime/process.js");
/** About what a record holds besides its text, so that tiny records are bounded too. */
const overheadBytes = 256;
/** A full backlog that has not moved for so many ticks is stalled. A program that blocks the event loop causes only one. */
const stallTicks = 10;
const tickMs = 100;
const sizeOf = (record) => record.json.length + overheadBytes;
class SendBuffer {
    #server;
    #maxBytes;
    /** The number of records, by topic. */
    #counts = new Map();
    #waiters = new Set();
    #bytes = 0;
    #accepted = 0;
    /** The first error since the last flush. */
    #unreported;
    /** The first error of each topic since it was last settled. */
    #firstErrors = new Map();
    #ticker;
    #ticks = 0;
    #unlisten = () => { };
    constructor(server, maxBytes = 32 << 20) {
        if (!(maxBytes > 0))
            throw (0, errors_js_1.invalid)("bufferBytes must be a number above 0");
        this.#server = server;
        this.#maxBytes = maxBytes;
    }
    /**
     * Takes a record, or throws "blocked". Nothing can make a caller wait here, and a program may well send a million
     * records before it awaits the first. So the bound holds only while the server takes none.
     */
    add(record) {
        const bytes = this.#bytes + sizeOf(record);
        if (this.#bytes === 0)
            this.#unlisten = (0, process_js_1.onExit)(() => this.#warnOfUnstoredRecords());
        else if (bytes > this.#maxBytes)
            this.#checkProgress();
        this.#bytes = bytes;
        this.#counts.set(record.topic, (this.#counts.get(record.topic) ?? 0) + 1);
        let resolve;
        let reject;
        const result = new Promise((...ends) => {
            [resolve, reject] = ends;
        });
        return { record, deadline: this.#server.deadline(), number: this.#accepted++, result, resolve, reject };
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
            // A flush throws the error. Otherwise it would end the program as an unhandled rejection, although it is caught.
            if (waiter.topic === undefined)
                pending.result.catch(() => { });
        }
        this.#remove(pending);
    }
    /** Removes and rejects the records whose deadline is before a time. The queue must have the oldest record first. */
    rejectOverdue(queue, time, error) {
        const firstInTime = queue.findIndex(({ deadline }) => deadline >= time);
        const overdue = queue.splice(0, firstInTime < 0 ? queue.length : firstInTime);
        for (const pending of overdue)
            this.reject(pending, error);
        return overdue;
    }
    /** Notes an error for the next flush, and for whoever closes the topic. */
    noteError(topic, error) {
        this.#unreported ??= { error };
        if ((0, errors_js_1.hasCode)(error, "topic-closed"))
            this.#firstErrors.delete(topic);
        else if (!this.#firstErrors.has(topic))
            this.#firstErrors.set(topic, error);
    }
    /** Waits for the records that were sent to a topic so far. Returns their errors, after the topic's first since the last call. */
    async flushTopic(topic) {
        const errors = await this.#waitForRecords(topic);
        if (this.#firstErrors.has(topic))
            errors.unshift(this.#firstErrors.get(topic));
        this.#firstErrors.delete(topic);
        return errors;
    }
    /** Waits for the records that were sent so far, to one topic or to all, and returns their errors. */
    #waitForRecords(topic) {
        const remaining = topic === undefined ? this.#count() : (this.#counts.get(topic) ?? 0);
        const errors = [];
        return new Promise((resolve) => {
            if (remaining === 0)
                resolve(errors);
            else
                this.#waiters.add({ topic, before: this.#accepted, remaining, errors, end: () => resolve(errors) });
        });
    }
    /** Waits for all records that were sent so far. Throws the first error since the last flush. */
    async flush() {
        const errors = await this.#waitForRecords();
        if (this.#unreported)
            errors.unshift(this.#unreported.error); // a flush at the same time may have taken it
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
            this.#unlisten();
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
    /** Throws if the server fails requests, or has been silent since the backlog became full. */
    #checkProgress() {
        this.#ticker ??= setInterval(() => this.#ticks++, tickMs);
        if (!this.#server.failing && this.#ticks < stallTicks)
            return;
        const detail = `this record was not sent, because the server is not taking records, and those that wait for it fill bufferBytes (${this.#maxBytes})`;
        throw new errors_js_1.OncelogError({ code: "blocked", detail, outcome: "not-applied", retryable: true });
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
exports.SendBuffer = SendBuffer;
const covers = ({ topic, before }, { record, number }) => number < before && (topic === undefined || topic === record.topic);
