import { type Server } from "./server.js";
import { type Deadline } from "./transport/deadline.js";
export interface TopicMetadata {
    partitions: number;
    maxBatchBytes: number;
    closedAt?: string;
    /** True if the server is a gateway in front of Kafka. */
    inKafka: boolean;
}
export interface LookupOptions {
    signal?: AbortSignal | undefined;
    deadline?: Deadline;
}
/** Placeholder metadata for a topic that was deleted recently. Its partition count is unknown, so it must not be used to route keys. */
export declare const deletedTopic: TopicMetadata;
/**
 * Tells whether a write that has sent its partition count may have been refused because the topic has another count. The refused
 * records are then not in that topic: the server looks for duplicates before it compares the counts, and a partition that is gone
 * has no records.
 */
export declare const mayBlameCount: (error: unknown) => boolean;
/** The metadata cache. Closed topics are not cached. */
export declare class Topics {
    #private;
    constructor(server: Server);
    /**
     * Returns a topic's metadata, or for a missing topic what its first append will create. Concurrent callers share one request, so
     * they continue in the order of their calls. A caller with a signal makes its own request, so that it can stop while the server
     * is down.
     */
    get(topic: string, { signal, deadline }?: LookupOptions): Promise<TopicMetadata>;
    /** Returns what `get` would resolve to, if that is known already. */
    peek(topic: string): TopicMetadata | undefined;
    /** Like `peek`, but also returns undefined if a record must wait for a gateway's count. It renews a count that is due. */
    peekCurrent(topic: string): TopicMetadata | undefined;
    /** Resolves when the partition count that `get` has for a topic may route records. Returns undefined if it may already. */
    whenCurrent(topic: string): Promise<void> | undefined;
    /**
     * Tells whether the cache shows that the topic exists. It makes no request, so false may also mean that the topic is not cached.
     */
    exists(topic: string): boolean;
    /** Makes the next call of `get` ask the server again. Calls that are already waiting get their response first. */
    forget(topic: string): Promise<void>;
    /**
     * Makes the next call of `get` ask the server again, if a write's error shows that the topic or a cached partition is missing.
     */
    noteFailedWrite(topic: string, partition: number, error: unknown): void;
    /** Makes the next call of `get` ask the server again, because that has not accepted the partition that the client has chosen. */
    noteRerouted(topic: string): void;
    /**
     * Tells whether a topic's partition count differs from one that a refused write has used. The writes that are refused together
     * share one lookup.
     */
    hasOtherCount(topic: string, usedCount: number, options: LookupOptions): Promise<boolean>;
}
