import { OncelogError } from "../errors.js";
import { type Ack, type Outgoing } from "../record.js";
import { type Server } from "../server.js";
import type { TopicMetadata } from "../topics.js";
import type { ProducerIds } from "./producer_id.js";
/** Routes the records of one run, and decides which of them are stored already. */
export declare class RecordSkipper {
    #private;
    constructor(server: Server, ids: ProducerIds, name: string, checked: boolean);
    /** Learns, once, what earlier runs have stored. Throws "unsupported" if the server cannot check the input. */
    load(): Promise<void>;
    /** Returns the shape that a topic had at its first record, or undefined if it has had none. */
    peek(topic: string): TopicMetadata | undefined;
    /** Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip. */
    forgetTopic(topic: string): void;
    /**
     * Takes the next record of the input, after `load`. For a new record, it sets the partition and the bookmark, and
     * returns undefined. Any other record must not be sent, and gets its outcome.
     */
    accept(record: Outgoing, metadata: TopicMetadata): Ack | OncelogError | undefined;
    /**
     * Adds the cure to the server's refusal of a batch, if the topic lacks a partition that its keys need. That happens if somebody
     * creates the topic with fewer partitions than the client expected the server to create. Rerouting the keys would store records twice.
     */
    explain(topic: string, partition: number, error: unknown): unknown;
    /** Throws if the input has ended too early, in one topic or in any. */
    checkComplete(topic?: string): Promise<void>;
    /** Call it when the program has been told how its import has ended. */
    cancelExitWarning(): void;
}
