import { type Schemas } from "../server.js";
import type { PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import type { Taken } from "./window.js";
type ServerRecord = Schemas["StoredRecord"];
/** All records from the offset `from` up to `nextOffset`. An offset in that range that has no record was erased or trimmed. */
export interface RecordPage {
    from: number;
    nextOffset: number;
    records: ServerRecord[];
    /** When the page arrived. */
    at: number;
    /** True if the partition had no further records. */
    atEnd?: boolean;
    /** True if the topic is closed and the page reaches the end of the partition, so no further records will come. */
    closed?: boolean;
    /** True if retention has deleted all offsets of the page. */
    trimmed?: boolean;
}
export declare const pageRecords = 1000;
export declare const isStale: ({ at }: RecordPage) => boolean;
/** Tells whether the offsets that the worker knows are no longer those of the topic: it was deleted, created again or rolled back. */
export declare const isTopicChange: (error: unknown) => boolean;
/** Returns the records that came with a claim, as a page. */
export declare const pageOf: (lease: PartitionLease, { records, nextOffset }: Schemas["ConsumerClaim"]) => RecordPage;
interface Read {
    from: number;
    limit: number;
    waitMs?: number;
    /** By default, the read is retried until it gets a response. */
    deadline?: number;
    signal: AbortSignal;
}
/** Reads a page, and advances the lease's cursor. If the topic has changed, it marks the lease as lost, and throws. */
export declare function readPage(job: Job, lease: PartitionLease, read: Read): Promise<RecordPage>;
/** Returns the index of a page's first record at or after an offset. */
export declare const indexOf: ({ records }: RecordPage, offset: number) => number;
/**
 * The recently read pages of a concurrent worker's partition. The `Window` (window.ts) decides which offset is handled next, but
 * holds no records. They come from this cache.
 */
export declare class PageCache {
    #private;
    /** Retention has deleted the records before this offset. */
    earliest: number;
    constructor(job: Job, lease: PartitionLease, signal: AbortSignal);
    keep(page: RecordPage): RecordPage;
    dropOld(): void;
    /** Returns the newest page that covers an offset, unless it is too old. */
    find(offset: number): RecordPage | undefined;
    /** Returns the record for a call that is about to start, or undefined if it was erased or trimmed. A retry always reads it again. */
    record({ offset, failures, newest }: Taken): Promise<ServerRecord | undefined>;
    read(from: number, limit: number, waitMs?: number): Promise<RecordPage>;
}
export {};
