import { OncelogError } from "../errors.js";
import { type Ack, type Outgoing } from "../record.js";
import { type Server } from "../server.js";
import type { TopicMetadata } from "../topics.js";
import type { ProducerIds } from "./producer_id.js";
/** Routes the records of one run, and decides which of them are stored already. */
export declare class RecordSkipper {
    #private;
    constructor(server: Server, ids: ProducerIds, name: string, checked: boolean);
    /** Fetches what earlier runs have stored, only once. */
    load(): Promise<void>;
    /** Returns the metadata that a topic had at this run's first record for it, or undefined before that record. */
    peek(topic: string): TopicMetadata | undefined;
    /** Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip. */
    forgetTopic(topic: string): void;
    /**
     * Takes the next record of the input. Call `load` first. For a new record, it sets the partition and the bookmark, and returns
     * undefined. Any other record must not be sent. The result is then an acknowledgement if an earlier run has stored the record, or
     * else an error.
     */
    accept(record: Outgoing, metadata: TopicMetadata): Ack | OncelogError | undefined;
    /**
     * Adds advice to the server's refusal of a batch, if the topic lacks a partition that the producer's keys need. That happens if
     * another program creates the topic with fewer partitions than this client expected the server to create. The client cannot
     * reroute the keys instead, because that would store records twice.
     */
    explain(topic: string, partition: number, error: unknown): unknown;
    /** Throws if the input has ended too early, in one topic or in any. */
    checkComplete(topic?: string): Promise<void>;
    /** Cancels the warning about an incomplete input at exit. Call it once the program has been told how its import has ended. */
    cancelExitWarning(): void;
}
