import { type Schemas } from "../server.js";
import type { PartitionLease } from "./claim.js";
import type { Job } from "./job.js";
import type { Taken } from "./window.js";
type ServerRecord = Schemas["StoredRecord"];
/** All records from the offset `from` up to `nextOffset`. An offset in between that has none is erased or trimmed. */
export interface RecordPage {
    from: number;
    nextOffset: number;
    records: ServerRecord[];
    /** When it arrived. */
    at: number;
    /** The partition had no more. */
    atEnd?: boolean;
    /** It will never have more. */
    closed?: boolean;
    /** Retention has deleted all of its offsets. */
    trimmed?: boolean;
}
export declare const pageRecords = 1000;
export declare const isStale: ({ at }: RecordPage) => boolean;
/** Tells whether the offsets that the worker knows are no longer those of the topic: it was deleted, created again or rolled back. */
export declare const isTopicChange: (error: unknown) => boolean;
export declare const pageOf: (lease: PartitionLease, { records, nextOffset }: Schemas["ConsumerClaim"]) => RecordPage;
interface Read {
    from: number;
    limit: number;
    waitMs?: number;
    /** Default: it tries until it has an answer. */
    deadline?: number;
    signal: AbortSignal;
}
/** Reads a page, and moves the lease's cursor along. If the topic has changed, it throws, and the lease is lost. */
export declare function readPage(job: Job, lease: PartitionLease, read: Read): Promise<RecordPage>;
/** Returns the index of a page's first record from an offset on. */
export declare const indexOf: ({ records }: RecordPage, offset: number) => number;
/** The pages of a window. */
export declare class PageCache {
    #private;
    /** Retention has deleted the records before this offset. */
    earliest: number;
    constructor(job: Job, lease: PartitionLease, signal: AbortSignal);
    keep(page: RecordPage): RecordPage;
    dropOld(): void;
    /** Returns the newest page that covers an offset, unless it is too old. */
    find(offset: number): RecordPage | undefined;
    /** Returns the record that is about to start; undefined if it is gone. For a retry it always asks the server. */
    record({ offset, failures, newest }: Taken): Promise<ServerRecord | undefined>;
    read(from: number, limit: number, waitMs?: number): Promise<RecordPage>;
}
export {};
