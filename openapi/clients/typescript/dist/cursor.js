// The text of a topic reader's cursor. The Python client uses the same format.
//
// The server issues cursors only between pages. Inside a page, a reader's cursor looks like START~0.6~1.2~~END:
//
// - START is the server's cursor before the page.
// - Each ~PARTITION.OFFSET is a bookmark: the reader has returned that partition's records before that offset.
// - END is the server's cursor after the page from which the preceding bookmarks came. A reader that resumes may get pages
//   with other boundaries, so a cursor can have several such groups. Bookmarks from before release 0.10 have no END.
import { invalid } from "./errors.js";
export function parseCursor(text) {
    if (text && !/^[^~]+(~\d+\.\d+(~~[^~]+)?)*$/.test(text))
        throw invalid("the cursor is malformed; pass the `cursor` of an earlier reader unchanged");
    const bookmarks = new Map();
    for (const [, group = "", pageEnd = ""] of text.matchAll(/((?:~\d+\.\d+)+)(?:~~([^~]+))?/g)) {
        for (const [, partition, offset] of group.matchAll(/(\d+)\.(\d+)/g))
            bookmarks.set(Number(partition), { offset: Number(offset), pageEnd });
    }
    return { start: text.split("~")[0] ?? "", bookmarks };
}
export function formatCursor({ start, bookmarks }) {
    const groups = new Map();
    for (const [partition, { offset, pageEnd }] of bookmarks)
        groups.set(pageEnd, `${groups.get(pageEnd) ?? ""}~${partition}.${offset}`);
    const withEnd = Array.from(groups, ([pageEnd, group]) => (pageEnd ? `${group}~~${pageEnd}` : ""));
    return start + withEnd.join("") + (groups.get("") ?? "");
}
