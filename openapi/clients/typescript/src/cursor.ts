// The text of a topic reader's cursor. The Python client uses the same format.
//
// The server issues cursors only between pages. Inside a page, a reader's cursor looks like START~0.6~1.2~~END:
//
// - START is the server's cursor before the page.
// - Each ~PARTITION.OFFSET is a bookmark: the reader has returned that partition's records before that offset.
// - END is the server's cursor after the page from which the preceding bookmarks came. A reader that resumes may get pages
//   with other boundaries, so a cursor can have several such groups. Bookmarks from before release 0.10 have no END.
import { invalid } from "./errors.js";

export interface Bookmark {
  /** The offset of the partition's next record. */
  offset: number;
  /**
   * The server's cursor after the page from which the bookmark came (END above), or "" if that is unknown. The reader uses it to
   * detect a rollback, because the server refuses this cursor if records before it have been lost.
   */
  pageEnd: string;
}

export interface Position {
  /** The server's cursor from which to read, or "" before the first page. */
  start: string;
  /** The bookmarks by partition. */
  bookmarks: Map<number, Bookmark>;
}

export function parseCursor(text: string): Position {
  if (text && !/^[^~]+(~\d+\.\d+(~~[^~]+)?)*$/.test(text)) throw invalid("the cursor is malformed; pass the `cursor` of an earlier reader unchanged");
  const bookmarks = new Map<number, Bookmark>();
  for (const [, group = "", pageEnd = ""] of text.matchAll(/((?:~\d+\.\d+)+)(?:~~([^~]+))?/g)) {
    for (const [, partition, offset] of group.matchAll(/(\d+)\.(\d+)/g)) bookmarks.set(Number(partition), { offset: Number(offset), pageEnd });
  }
  return { start: text.split("~")[0] ?? "", bookmarks };
}

export function formatCursor({ start, bookmarks }: Position): string {
  const groups = new Map<string, string>();
  for (const [partition, { offset, pageEnd }] of bookmarks) groups.set(pageEnd, `${groups.get(pageEnd) ?? ""}~${partition}.${offset}`);
  const withEnd = Array.from(groups, ([pageEnd, group]) => (pageEnd ? `${group}~~${pageEnd}` : ""));
  return start + withEnd.join("") + (groups.get("") ?? "");
}
