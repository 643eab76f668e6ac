import { type Start } from "./reader.js";
import { type Schemas, type Server } from "./server.js";
import type { Topics } from "./topics.js";
export type TopicSettings = Schemas["PutTopicRequest"];
export type SourceSettings = Schemas["SourceRequest"];
export type PushSettings = Partial<Omit<Schemas["PushRequest"], "from">> & {
    url: string;
    from?: Start;
};
/** The calls of `Client` that manage things. Settings and answers are those of the HTTP API. */
export declare class Admin {
    #private;
    constructor(server: Server, topics: Topics);
    /** Creates a topic, or confirms that it exists. Throws "topic-exists" if it has other settings than these. */
    createTopic(topic: string, settings?: TopicSettings): Promise<Schemas["Topic"]>;
    /** Returns the partitions and the settings of a topic. */
    describeTopic(topic: string): Promise<Schemas["Topic"]>;
    /** Returns all topics, or those whose names contain `search`, sorted by name. */
    listTopics({ search }?: {
        search?: string;
    }): Promise<Schemas["Topic"][]>;
    /** Deletes a topic with its records and consumers. */
    deleteTopic(topic: string): Promise<void>;
    /** Makes a topic accept a sender's signed webhooks at /hooks/TOPIC. It replaces all earlier settings. */
    setSource(topic: string, settings: SourceSettings): Promise<Schemas["Source"]>;
    /** Returns the settings of a topic's source, and its last refusals. */
    describeSource(topic: string): Promise<Schemas["Source"]>;
    /** Makes a topic refuse webhooks. Its records and the ids of its events are kept. */
    deleteSource(topic: string): Promise<void>;
    /** Tells where the webhook with an event id is stored. Throws "unknown-key" if it has not arrived. */
    findEvent(topic: string, eventId: string): Promise<Schemas["KeyResponse"]>;
    /** Makes the server post a consumer's records to a URL. It replaces all earlier settings, but keeps a pause. */
    setPush(topic: string, consumer: string, settings: PushSettings): Promise<Schemas["Push"]>;
    /** Returns the settings of a push, its progress and its last attempts. */
    describePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Makes a push start no more requests. */
    pausePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Makes a push go on at once, whether it is paused or waits for a retry. */
    resumePush(topic: string, consumer: string): Promise<Schemas["Push"]>;
    /** Ends a push. The consumer keeps its positions. */
    deletePush(topic: string, consumer: string): Promise<void>;
}
