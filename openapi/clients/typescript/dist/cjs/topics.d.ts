import { type Server } from "./server.js";
import { type Deadline } from "./transport/deadline.js";
export interface TopicMetadata {
    partitions: number;
    maxBatchBytes: number;
    closedAt?: string;
    /** The server is a gateway. */
    inKafka: boolean;
}
export interface LookupOptions {
    signal?: AbortSignal | undefined;
    deadline?: Deadline;
}
/** Stands in for a topic that was deleted recently. Its partition count is unknown, so it must not route keys. */
export declare const deletedTopic: TopicMetadata;
/** Remembers the topics that are open. */
export declare class Topics {
    #private;
    constructor(server: Server);
    /**
     * Describes a topic, or what its first append will create. Callers share one request, which keeps them in order. A caller
     * with a signal asks alone, so that it can stop while the server is down.
     */
    get(topic: string, { signal, deadline }?: LookupOptions): Promise<TopicMetadata>;
    /** Returns what `get` would resolve to, if that is known already. */
    peek(topic: string): TopicMetadata | undefined;
    /** Tells whether the server has described the topic. */
    exists(topic: string): boolean;
    /** Makes the next call of `get` ask again. Those that are waiting get their answer first. */
    forget(topic: string): Promise<void>;
    /** Makes the next call of `get` ask again, if the server lacks the topic, or one of its known partitions. */
    noteFailedWrite(topic: string, partition: number, error: unknown): void;
}
