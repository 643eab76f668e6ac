import { type StoredRecord } from "./record.js";
import { type SearchOptions } from "./selection.js";
import { type Server } from "./server.js";
/**
 * The oldest record, the end, -N for the last N records of each partition before any filter, or a time of arrival. A reader
 * looks up the end at its first iteration, not when it is created.
 */
export type Start = "earliest" | "latest" | number | Date;
interface CommonOptions extends SearchOptions {
    /** Wait for new records instead of stopping at the end, until the topic is closed. */
    follow?: boolean;
    /** Also return each value's bytes, in `raw`. */
    raw?: boolean;
    /** Stops the read. */
    signal?: AbortSignal;
}
export interface ReadOptions extends CommonOptions {
    /** Optional if the topic has only one partition. */
    partition?: number;
    /** Where to start: an offset, or -N for the last N records before any filter. "latest" is decided at the first iteration. Default: "earliest". */
    offset?: number | "earliest" | "latest";
}
export interface ReadTopicOptions extends CommonOptions {
    /** Where to start if there is no cursor. Default: "earliest". */
    from?: Start;
    /** The `cursor` of an earlier reader. */
    cursor?: string | null | undefined;
    /** Only records with this record key. */
    key?: string;
}
/** The records of a topic. Pass its `cursor` to `readTopic` to continue with the next one. */
export interface TopicReader<T = unknown> extends AsyncGenerator<StoredRecord<T>, void, undefined> {
    /** The position after the last record that was returned. It is undefined before the server's first response. */
    readonly cursor: string | undefined;
}
/** How long a long poll waits. This is below the idle timeouts that proxies commonly have. */
export declare const longPollMs = 20000;
export declare const startText: (from?: Start) => string;
export declare const recordsPath: (topic: string, partition?: number) => string;
export declare function readPartition<T>(server: Server, topic: string, given: ReadOptions): AsyncGenerator<StoredRecord<T>, void, undefined>;
/**
 * Reads all partitions. The server's cursors point only between pages, so the reader adds a bookmark for each partition, which
 * says how far it has got within the page. A reader that resumes skips the records before its bookmarks. cursor.ts has the format.
 */
export declare function readTopic<T>(server: Server, topic: string, given: ReadTopicOptions): TopicReader<T>;
export {};
