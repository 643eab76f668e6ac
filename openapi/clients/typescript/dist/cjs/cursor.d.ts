export interface Bookmark {
    /** The offset of the partition's next record. */
    offset: number;
    /** The server refuses this cursor if a rollback has lost records before the offset. It is "" if unknown. */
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
