import type { Producer } from "./producer/producer.js";
import { type Start } from "./reader.js";
import { type Schemas, type Server } from "./server.js";
import type { Topics } from "./topics.js";
export type TopicSettings = Schemas["PutTopicRequest"];
export type SourceSettings = Schemas["SourceRequest"];
export type PushSettings = Partial<Omit<Schemas["PushRequest"], "from">> & {
    url: string;
    from?: Start;
};
/** Settings to change: one that is undefined is kept, and null clears it. `headers` and `filter` change field by field. */
type Changes<Settings> = {
    [Name in keyof Settings]?: Settings[Name] | FieldChanges<Settings[Name]> | null | undefined;
};
type FieldChanges<Value> = Value extends Record<string, infer Field> ? Record<string, Field | null> : never;
export type SourceChanges = Changes<SourceSettings>;
export type PushChanges = Changes<Omit<PushSettings, "from"> & {
    paused: boolean;
}>;
/** Where a record is stored. A dead letter is named by the position of its original. */
export interface RecordPosition {
    partition: number;
    offset: number;
}
/** A webhook's event id, an idempotency key, or a position. An admin may add the owner of the idempotency key. */
export type StoryQuery = {
    eventId: string;
} | {
    idempotencyKey: string;
    owner?: string;
} | RecordPosition;
/** The administrative methods of `Client`. Their settings and responses are those of the HTTP API. */
export declare class Admin {
    #private;
    constructor(server: Server, topics: Topics, producer: Producer);
    /** Creates a topic, or confirms that it exists. Throws "topic-exists" if it has other settings than these. */
    createTopic(topic: string, settings?: TopicSettings): Promise<Schemas["Topic"]>;
    /** Returns the partitions and the settings of a topic. */
    describeTopic(topic: string): Promise<Schemas["Topic"]>;
    /** Returns all topics, or those whose names contain `search`, sorted by name. */
    listTopics(options?: {
        search?: string;
    }): Promise<Schemas["Topic"][]>;
    /**
     * Waits for the records that were sent to a topic, and then closes it permanently. Its workers, and the readers that follow it,
     * return after its last record.
     *
     * If one of those records has failed, it throws that error and leaves the topic open, so that readers do not mistake it for
     * complete. A second call closes the topic anyway. It waits only for the records of `send`, so await appends and transactions first.
     */
    closeTopic(topic: string): Promise<Schemas["Topic"]>;
    /** Deletes a topic with its records and consumers. */
    deleteTopic(topic: string): Promise<void>;
    /**
     * Returns a `ticket` with which a browser can follow a topic, or one partition, without a token. It lasts for an
     * hour, or for `ttlMs`, up to a week. The topic need not exist yet.
     */
    createTicket(topic: string, options?: {
        partition?: number;
        ttlMs?: number;
    }): Promise<Schemas["Ticket"]>;
    /** Like `createTicket`, but for a Durable Stream. `stream` is what follows /v1/stream/ in the stream's URL. */
    createDurableTicket(stream: string, options?: {
        ttlMs?: number;
    }): Promise<Schemas["Ticket"]>;
    /**
     * Erases up to 10,000 records permanently. `erased` counts those that were readable until now. If `cursor` is the `Next-Cursor`
     * of a read of the partition, the call fails if the topic was replaced or restored since that read.
     */
    erase(topic: string, partition: number, offsets: Iterable<number>, options?: {
        cursor?: string;
    }): Promise<{
        erased: number;
    }>;
    /** Makes a topic accept a sender's signed webhooks at /hooks/TOPIC. It replaces all earlier settings. */
    setSource(topic: string, settings: SourceSettings): Promise<Schemas["Source"]>;
    /** Changes some settings of a topic's source, and keeps the others. */
    updateSource(topic: string, changes: SourceChanges): Promise<Schemas["Source"]>;
    /** Returns the settings of a topic's source, and its last refusals. */
    describeSource(topic: string): Promise<Schemas["Source"]>;
    /** Makes a topic refuse webhooks. Its records and the ids of its events are kept. */
    deleteSource(topic: string): Promise<void>;
    /** Tells where the webhook with an event id is stored. Throws "unknown-key" if it has not arrived. */
    findEvent(topic: string, eventId: string): Promise<Schemas["KeyResponse"]>;
    /** Makes the server post a consumer's records to a URL. It replaces all earlier settings, but keeps a pause. */
    setPush(topic: string, consumer: string, settings: PushSettings): Promise<Schemas["Push"]>;
    /** Changes some settings of a push, and keeps the others. */
    updatePush(topic: string, consumer: string, changes: PushChanges): Promise<Schemas["Push"]>;
    /** Returns the settings of a push, its progress and its last attempts. */
    describePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Pauses a push, so that it starts no more requests. */
    pausePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Makes a push continue at once, whether it is paused or waits for a retry. */
    resumePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Ends a push. The consumer keeps its positions. */
    deletePush(topic: string, consumer: string): Promise<void>;
    /** Says whether a consumer's workers run only now and then. If so, the status page does not report that its records wait. */
    setScheduled(topic: string, consumer: string, scheduled: boolean): Promise<Schemas["Consumer"]>;
    /**
     * Returns a consumer's open dead letters in `items`, or only those with the record key `key`. `topic` is the topic that the
     * consumer reads, not its dead-letter topic.
     */
    listDeadLetters(topic: string, consumer: string, options?: {
        key?: string;
    }): Promise<Schemas["DeadLetterList"]>;
    /** Makes a push post a record once more, under its original id. If `result` is "accepted", its dead letter is closed. */
    resend(topic: string, consumer: string, { partition, offset }: RecordPosition): Promise<Schemas["ResendResponse"]>;
    /** Closes the dead letter of a record. */
    dismissDeadLetter(topic: string, consumer: string, { partition, offset }: RecordPosition): Promise<Schemas["DismissResponse"]>;
    /** Closes all open dead letters of a consumer, or all with a record key. They stay in the dead-letter topic. */
    dismissAllDeadLetters(topic: string, consumer: string, only?: {
        key: string;
    }): Promise<Schemas["DismissResponse"]>;
    /** Tells what each consumer has done with a record. */
    story(topic: string, record: StoryQuery): Promise<Schemas["Story"]>;
}
export {};
