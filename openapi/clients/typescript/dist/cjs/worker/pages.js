"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.PageCache = exports.indexOf = exports.pageOf = exports.isTopicChange = exports.isStale = exports.pageRecords = void 0;
exports.readPage = readPage;
// Reads and caches the records of a leased partition. No record is cached for long, because it may be erased while it waits.
//
// A "call" is a call of the program's handler for one record.
const errors_js_1 = require("../errors.js");
const reader_js_1 = require("../reader.js");
const server_js_1 = require("../server.js");
const ranges_js_1 = require("./ranges.js");
/** A page that was read longer ago than this is read again before a handler gets its records. */
const maxAgeMs = 1_000;
exports.pageRecords = 1_000;
/** How many records are fetched when a call needs an uncached record. While calls proceed in offset order, later reads get larger. */
const fewRecords = 16;
const maxPages = 16;
const isStale = ({ at }) => performance.now() - at > maxAgeMs;
exports.isStale = isStale;
/** Tells whether the offsets that the worker knows are no longer those of the topic: it was deleted, created again or rolled back. */
const isTopicChange = (error) => (0, errors_js_1.hasAnyCode)(error, ["position-lost", "unknown-topic", "unknown-partition", "offset-out-of-range"]);
exports.isTopicChange = isTopicChange;
/** Returns the records that came with a claim, as a page. */
const pageOf = (lease, { records, nextOffset }) => ({
    from: lease.position,
    nextOffset,
    records,
    at: performance.now(),
});
exports.pageOf = pageOf;
/** Reads a page, and advances the lease's cursor. If the topic has changed, it marks the lease as lost, and throws. */
async function readPage(job, lease, read) {
    const { server, topic, claim } = job;
    // With `within`, the server refuses the read if a rollback has lost records that the worker has already read.
    const within = lease.cursor;
    const { from, limit, waitMs = 0, deadline = Infinity, signal } = read;
    const query = new URLSearchParams({ offset: String(from), limit: String(limit), waitMs: String(waitMs) });
    if (within)
        query.set("within", within.text);
    if (claim.untilClosed)
        query.set("untilClosed", "true");
    if (claim.values)
        query.set("values", claim.values);
    try {
        const url = `${(0, reader_js_1.recordsPath)(topic, lease.partition)}?${query}`;
        const request = { expectsField: "records", deadline, signal, isLongPoll: waitMs > 0 };
        const list = await server.call("GET", url, request);
        const { records, nextOffset, highWatermark, cursor, closed = false } = list;
        if (cursor && lease.cursor && nextOffset > lease.cursor.offset) {
            // If another read has advanced the cursor meanwhile, read again with that cursor. Replacing it unchecked would hide a
            // rollback between the two responses.
            if (lease.cursor !== within)
                return readPage(job, lease, read);
            lease.cursor = { text: cursor, offset: nextOffset };
        }
        if (waitMs > 0 && nextOffset <= from && !closed)
            await (0, server_js_1.pause)(100, signal); // a server that is shutting down responds at once
        return { from, nextOffset, records, at: performance.now(), atEnd: nextOffset >= highWatermark || nextOffset <= from, closed };
    }
    catch (error) {
        if ((0, exports.isTopicChange)(error))
            lease.markLost(error);
        if (!(0, errors_js_1.hasCode)(error, "records-trimmed"))
            throw error;
        return { from, nextOffset: error.problem?.earliestOffset ?? from + 1, records: [], at: performance.now(), trimmed: true };
    }
}
/** Returns the index of a page's first record at or after an offset. */
const indexOf = ({ records }, offset) => (0, ranges_js_1.search)(records, (record) => record.offset >= offset);
exports.indexOf = indexOf;
/**
 * The recently read pages of a concurrent worker's partition. The `Window` (window.ts) decides which offset is handled next, but
 * holds no records. They come from this cache.
 */
class PageCache {
    /** Retention has deleted the records before this offset. */
    earliest = 0;
    #job;
    #lease;
    #signal;
    /** The cached pages, newest first. */
    #kept = [];
    /** The reads in flight for records whose calls are about to start, with the offsets that they may bring. */
    #loading = new Set();
    constructor(job, lease, signal) {
        this.#job = job;
        this.#lease = lease;
        this.#signal = signal;
    }
    keep(page) {
        if (page.nextOffset > page.from && this.#kept.unshift(page) > maxPages)
            this.#kept.pop();
        return page;
    }
    dropOld() {
        const oldest = performance.now() - maxAgeMs;
        while ((this.#kept.at(-1)?.at ?? Infinity) < oldest)
            this.#kept.pop();
    }
    /** Returns the newest page that covers an offset, unless it is too old. */
    find(offset) {
        this.dropOld();
        return this.#kept.find((page) => page.from <= offset && offset < page.nextOffset);
    }
    /** Returns the record for a call that is about to start, or undefined if it was erased or trimmed. A retry always reads it again. */
    async record({ offset, failures, newest }) {
        let page = failures > 0 ? await this.read(offset, 1) : this.find(offset);
        // With `newest`, the window is working backwards from its newest record, so the read ends at the offset.
        if (!page && offset >= this.earliest)
            page = await this.#load(offset, newest ? Math.max(this.earliest, offset + 1 - fewRecords) : offset);
        // A page that ends before the offset says nothing about the record: it may come from a gateway that is behind. So read again,
        // as a long poll.
        while (offset >= this.earliest && !(page && offset < page.nextOffset))
            page = await this.#load(offset, offset, maxAgeMs);
        const record = page?.records[(0, exports.indexOf)(page, offset)];
        return record?.offset === offset ? record : undefined;
    }
    async read(from, limit, waitMs = 0) {
        const page = await readPage(this.#job, this.#lease, { from, limit, waitMs, signal: this.#signal });
        if (page.trimmed)
            this.earliest = Math.max(this.earliest, page.nextOffset);
        return page;
    }
    /** Reads a few records around an offset, or joins a read that may bring it. A read that continues a cached page gets more records. */
    #load(offset, from, waitMs = 0) {
        for (const other of this.#loading)
            if (other.from <= offset && offset < other.end)
                return other.page;
        const before = this.#kept.find(({ nextOffset }) => nextOffset <= from && from < nextOffset + fewRecords);
        const limit = Math.min(exports.pageRecords, Math.max(fewRecords, 4 * (before?.records.length ?? 0)));
        const page = this.read(from, limit, waitMs)
            .then((got) => this.keep(got))
            .finally(() => this.#loading.delete(loading));
        const loading = { from, end: from + limit, page };
        this.#loading.add(loading);
        return page;
    }
}
exports.PageCache = PageCache;
