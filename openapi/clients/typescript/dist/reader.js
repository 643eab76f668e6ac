// Reading a partition or a whole topic, page by page.
import { invalid } from "./errors.js";
import { decode } from "./record.js";
import { path, pause } from "./server.js";
/** It is below the idle limits that proxies commonly have. */
export const longPollMs = 20_000;
export const startText = (from = "earliest") => (from instanceof Date ? from.toISOString() : String(from));
/** Returns one answer after the other. `url` ends in ? or &, and `first` is the parameter that says where to start. */
async function* pages(server, url, first, options) {
    const { follow = false, raw, signal } = options;
    let place = first;
    let wait = 0; // at first, or "latest" would mean another place if the answer is lost after a long wait
    for (;;) {
        const limit = place.startsWith("from=") ? 1 : 1000; // so that there is a cursor from the first record on
        const page = await server.call("GET", `${url}${place}&limit=${limit}&waitMs=${wait}${raw ? "&values=both" : ""}`, { member: "records", deadline: follow ? Infinity : server.deadline(), signal });
        yield page;
        const atEnd = "endOfTopic" in page ? page.endOfTopic : page.nextOffset >= page.highWatermark;
        if (atEnd && !follow)
            return;
        if (atEnd && wait > 0 && page.records.length === 0)
            await pause(100); // a server that is shutting down answers at once
        place = "nextOffset" in page && !page.cursor ? `offset=${page.nextOffset}` : `cursor=${page.cursor}`;
        wait = follow ? longPollMs : 0;
    }
}
export async function* readPartition(server, topic, options) {
    const { partition = 0, offset = "earliest", raw, signal } = options;
    if (options.partition === undefined) {
        const request = { member: "partitions", deadline: server.deadline(), signal };
        const { partitions } = await server.call("GET", path("topics", topic), request);
        if (partitions > 1) {
            throw new RangeError(`${topic} has ${partitions} partitions; say which one to read, 0 to ${partitions - 1}, or use readTopic`);
        }
    }
    const url = `${path("topics", topic, "partitions", partition, "records")}?`;
    for await (const page of pages(server, url, `offset=${offset}`, options)) {
        for (const record of page.records)
            yield decode(partition, record, raw);
    }
}
/**
 * The server has cursors only between pages. Within a page, ours is the one before it, followed by ~PARTITION.OFFSET
 * for each partition that has been read further.
 */
export function readTopic(server, topic, options) {
    const { cursor, key, raw, signal } = options;
    if (cursor && !/^[^~]+(~\d+\.\d+)*$/.test(cursor))
        throw invalid("the cursor is not one that a reader has given");
    let [base = "", ...parts] = (cursor ?? "").split("~");
    const further = new Map(parts.map((part) => part.split(".").map(Number)));
    function leave(page) {
        base = page.cursor;
        for (const { partition, offset } of page.records)
            if (further.get(partition) === offset + 1)
                further.delete(partition);
    }
    async function* records() {
        const url = `${path("topics", topic, "records")}?${key === undefined ? "" : `key=${encodeURIComponent(key)}&`}`;
        const first = cursor ? `cursor=${encodeURIComponent(base)}` : `from=${encodeURIComponent(startText(options.from))}`;
        for await (const page of pages(server, url, first, options)) {
            const unread = page.records.filter(({ partition, offset }) => offset >= (further.get(partition) ?? 0));
            if (unread.length === 0)
                leave(page);
            for (const record of unread) {
                signal?.throwIfAborted();
                further.set(record.partition, record.offset + 1);
                if (record === unread.at(-1))
                    leave(page);
                yield decode(record.partition, record, raw);
            }
        }
    }
    const get = () => base + Array.from(further, ([partition, offset]) => `~${partition}.${offset}`).join("") || undefined;
    return Object.defineProperty(records(), "cursor", { get });
}
