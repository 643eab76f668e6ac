// Reads a partition or a whole topic, page by page.
//
// A "stream" is a topic under one of the server's stream prefixes. Its first append creates it, and it expires when it is idle.
import { formatCursor, parseCursor } from "./cursor.js";
import { hasAnyCode, hasCode } from "./errors.js";
import { ReaderLifetime } from "./lifetime.js";
import { fetchLimits } from "./limits.js";
import { copyOptions } from "./options.js";
import { decode } from "./record.js";
import { throwIfAborted } from "./runtime/abort.js";
import { copyWhere, searchQuery } from "./selection.js";
import { path, pause } from "./server.js";
import { refuseNonText } from "./slips.js";
/** How long a long poll waits. This is below the idle timeouts that proxies commonly have. */
export const longPollMs = 20_000;
export const startText = (from = "earliest") => (typeof from === "object" ? from.toISOString() : String(from));
export const recordsPath = (topic, partition) => path("topics", topic, ...(partition === undefined ? [] : ["partitions", partition]), "records");
/**
 * Yields one page after the other, until the end, or until the reader is cancelled. `describeSource` throws for an invalid argument.
 * It is called at the first page, so that `lifetime` sees that error like any other.
 */
function pages(server, describeSource, options, lifetime) {
    return lifetime.run(fetchPages(server, describeSource, options, lifetime.signal), options.signal);
}
async function* fetchPages(server, describeSource, options, signal) {
    const source = describeSource();
    const { follow = false, raw } = options;
    const search = searchQuery(options);
    const limits = follow ? await fetchLimits(server, Infinity, signal) : undefined;
    const followQuery = `&untilClosed=true${source.expectsOnePartition ? "&partitionCount=1" : ""}`;
    const query = `${search}${raw ? "&values=both" : ""}${follow ? followQuery : ""}`;
    async function read(startParameter, waitMs) {
        // The server issues a cursor only at the end of a page. A first page of one record gives the reader a cursor at once.
        const limit = startParameter.startsWith("from=") ? 1 : 1000;
        const request = { expectsField: "records", deadline: follow ? Infinity : server.deadline(), signal, isLongPoll: waitMs > 0 };
        try {
            return await server.call("GET", `${source.url}${startParameter}&limit=${limit}&waitMs=${waitMs}${query}`, request);
        }
        catch (error) {
            if (hasCode(error, "offset-mismatch"))
                await checkPartitions(server, source.topic, signal); // partitions were added
            throw error;
        }
    }
    async function checkCursor(cursor) {
        const request = { expectsField: "records", deadline: follow ? Infinity : server.deadline(), signal };
        try {
            await server.call("GET", `${recordsPath(source.topic)}?cursor=${encodeURIComponent(cursor)}&limit=1`, request);
        }
        catch (error) {
            if (!hasAnyCode(error, ["records-trimmed", "records-damaged"]))
                throw error; // these concern records after the cursor
        }
    }
    async function begin(startParameter) {
        if (source.expectsOnePartition)
            await checkPartitions(server, source.topic, signal);
        return read(startParameter, 0); // no long poll, or after a lost response "latest" would mean a later position
    }
    let page = await begin(source.first).catch(async (error) => {
        const mayBeCreated = follow && limits?.isStream(source.topic) && !source.first.startsWith("cursor=");
        if (!hasCode(error, "unknown-topic") || !mayBeCreated)
            throw error;
        await awaitTopic(server, source.topic, signal);
        // All records of the new topic are newer than this reader, so it starts at "earliest", unless the caller has given an offset.
        return begin(source.first.replace(/=(?!\d+$).*/, "=earliest"));
    });
    // `waited` is true if the page is the response to a long poll.
    for (let waited = false;; waited = follow) {
        // The check follows the read of the page, so it also notices a rollback while that read was being retried.
        for (const cursor of source.cursorsToCheck?.(page) ?? [])
            await checkCursor(cursor);
        yield page;
        const atEnd = "endOfTopic" in page ? page.endOfTopic : page.nextOffset >= page.highWatermark;
        if (follow ? page.closed : atEnd)
            return;
        if (atEnd && waited && page.records.length === 0)
            await pause(100); // a server that is shutting down responds at once
        page = await read("nextOffset" in page && !page.cursor ? `offset=${page.nextOffset}` : `cursor=${page.cursor}`, follow ? longPollMs : 0);
    }
}
/** Waits for the first append to create a stream. It gives up at the deadline, because the stream may have expired instead. */
async function awaitTopic(server, topic, signal) {
    const deadline = server.deadline();
    while (performance.now() < deadline) {
        const waitMs = Math.max(0, Math.round(Math.min(longPollMs, deadline - performance.now())));
        const url = `${recordsPath(topic)}?limit=1&waitMs=${waitMs}&untilClosed=true`;
        try {
            await server.call("GET", url, { expectsField: "records", deadline: Infinity, signal, isLongPoll: true });
            return;
        }
        catch (error) {
            if (!hasCode(error, "unknown-topic"))
                throw error;
        }
        await pause(100); // a server that is shutting down responds at once
    }
}
async function checkPartitions(server, topic, signal) {
    const request = { expectsField: "partitions", deadline: server.deadline(), signal };
    const { partitions } = await server.call("GET", path("topics", topic), request);
    if (partitions > 1) {
        throw new RangeError(`${topic} has ${partitions} partitions; say which one to read, 0 to ${partitions - 1}, or use readTopic`);
    }
}
/**
 * Copies the options at once. A generator begins to run only at its first `next`, and by then the caller may have changed them
 * for another reader.
 */
function copyCommonOptions(given) {
    return { ...copyOptions(given, ["follow", "raw", "signal", "contains"]), where: copyWhere(given.where) };
}
export function readPartition(server, topic, given) {
    const options = { ...copyCommonOptions(given), ...copyOptions(given, ["partition", "offset"]) };
    const lifetime = new ReaderLifetime("call read again, with the offset after the last record");
    const { partition = 0, offset = "earliest", raw } = options;
    function describeSource() {
        return { topic, url: `${recordsPath(topic, partition)}?`, first: `offset=${offset}`, expectsOnePartition: options.partition === undefined };
    }
    async function* records() {
        for await (const page of pages(server, describeSource, options, lifetime)) {
            for (const record of page.records)
                yield decode(partition, record, raw);
        }
    }
    return lifetime.watch(records());
}
/**
 * Reads all partitions. The server's cursors point only between pages, so the reader adds a bookmark for each partition, which
 * says how far it has got within the page. A reader that resumes skips the records before its bookmarks. cursor.ts has the format.
 */
export function readTopic(server, topic, given) {
    const options = copyCommonOptions(given);
    const { cursor, key, raw, signal } = given;
    const from = given.from instanceof Date ? new Date(given.from) : given.from;
    const position = parseCursor(cursor ?? "");
    const { bookmarks } = position;
    const lifetime = new ReaderLifetime("call readTopic again, with the cursor of this reader");
    let isFirstPage = true;
    /**
     * Returns the cursors that must still be valid for a page. After a rollback, a bookmark would skip new records, so it is
     * checked at the start, and whenever it is applied to a page.
     */
    function cursorsToCheck({ records }) {
        const applied = [...bookmarks].filter(([partition]) => isFirstPage || records.some((record) => record.partition === partition));
        return new Set(applied.map(([, { pageEnd }]) => pageEnd).filter(Boolean));
    }
    /** Returns the bookmarks that a page reaches, with their partitions. */
    function bookmarksIn({ records }) {
        const ends = new Map();
        for (const { partition, offset } of records)
            ends.set(partition, offset + 1);
        return [...bookmarks].filter(([partition, { offset }]) => offset <= (ends.get(partition) ?? 0));
    }
    function finishPage(page) {
        position.start = page.cursor;
        for (const [partition] of bookmarksIn(page))
            bookmarks.delete(partition);
    }
    function describeSource() {
        refuseNonText("key", key);
        const url = `${recordsPath(topic)}?${key === undefined ? "" : `key=${encodeURIComponent(key)}&`}`;
        const first = cursor ? `cursor=${encodeURIComponent(position.start)}` : `from=${encodeURIComponent(startText(from))}`;
        return { topic, url, first, cursorsToCheck };
    }
    async function* records() {
        for await (const page of pages(server, describeSource, options, lifetime)) {
            isFirstPage = false;
            for (const [, bookmark] of bookmarksIn(page))
                bookmark.pageEnd = page.cursor; // sharing one end keeps the cursor short
            const unread = page.records.filter(({ partition, offset }) => offset >= (bookmarks.get(partition)?.offset ?? 0));
            if (unread.length === 0)
                finishPage(page);
            for (const record of unread) {
                throwIfAborted(signal);
                bookmarks.set(record.partition, { offset: record.offset + 1, pageEnd: page.cursor });
                if (record === unread.at(-1))
                    finishPage(page);
                yield decode(record.partition, record, raw);
            }
        }
    }
    const get = () => formatCursor(position) || undefined;
    return Object.defineProperty(lifetime.watch(records()), "cursor", { get });
}
