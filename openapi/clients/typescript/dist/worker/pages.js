// Reads and caches the records of a leased partition. No record is cached for long, because it may be erased while it waits.
//
// A "call" is a call of the program's handler for one record.
import { hasAnyCode, hasCode } from "../errors.js";
import { recordsPath } from "../reader.js";
import { pause } from "../server.js";
import { search } from "./ranges.js";
/** A page that was read longer ago than this is read again before a handler gets its records. */
const maxAgeMs = 1_000;
export const pageRecords = 1_000;
/** How many records are fetched when a call needs an uncached record. While calls proceed in offset order, later reads get larger. */
const fewRecords = 16;
const maxPages = 16;
export const isStale = ({ at }) => performance.now() - at > maxAgeMs;
/** Tells whether the offsets that the worker knows are no longer those of the topic: it was deleted, created again or rolled back. */
export const isTopicChange = (error) => hasAnyCode(error, ["position-lost", "unknown-topic", "unknown-partition", "offset-out-of-range"]);
/** Returns the records that came with a claim, as a page. */
export const pageOf = (lease, { records, nextOffset }) => ({
    from: lease.position,
    nextOffset,
    records,
    at: performance.now(),
});
/** Reads a page, and advances the lease's cursor. If the topic has changed, it marks the lease as lost, and throws. */
export async function readPage(job, lease, read) {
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
        const url = `${recordsPath(topic, lease.partition)}?${query}`;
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
            await pause(100, signal); // a server that is shutting down responds at once
        return { from, nextOffset, records, at: performance.now(), atEnd: nextOffset >= highWatermark || nextOffset <= from, closed };
    }
    catch (error) {
        if (isTopicChange(error))
            lease.markLost(error);
        if (!hasCode(error, "records-trimmed"))
            throw error;
        return { from, nextOffset: error.problem?.earliestOffset ?? from + 1, records: [], at: performance.now(), trimmed: true };
    }
}
/** Returns the index of a page's first record at or after an offset. */
export const indexOf = ({ records }, offset) => search(records, (record) => record.offset >= offset);
/**
 * The recently read pages of a concurrent worker's partition. The `Window` (window.ts) decides which offset is handled next, but
 * holds no records. They come from this cache.
 */
export class PageCache {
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
        const record = page?.records[indexOf(page, offset)];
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
        const limit = Math.min(pageRecords, Math.max(fewRecords, 4 * (before?.records.length ?? 0)));
        const page = this.read(from, limit, waitMs)
            .then((got) => this.keep(got))
            .finally(() => this.#loading.delete(loading));
        const loading = { from, end: from + limit, page };
        this.#loading.add(loading);
        return page;
    }
}
