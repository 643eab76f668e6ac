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
export declare function parseCursor(text: string): Position;
export declare function formatCursor({ start, bookmarks }: Position): string;
