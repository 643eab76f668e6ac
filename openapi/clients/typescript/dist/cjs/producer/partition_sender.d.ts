import { type Server } from "../server.js";
import { type TopicMetadata, type Topics } from "../topics.js";
import type { PendingRecord, SendBuffer } from "./buffer.js";
import type { Combiner } from "./combiner.js";
import { type Place, type ProducerIds } from "./producer_id.js";
/** What all partition senders of a client share. */
export interface SenderContext {
    server: Server;
    combiner: Combiner;
    topics: Topics;
    buffer: SendBuffer;
    /** Returns the error that the program gets for a failed batch. */
    explain(sender: PartitionSender, error: unknown): unknown;
    ids: ProducerIds;
    /** Called for the first failed batch of a named producer, after which the sender sends nothing more. */
    onStopped(sender: PartitionSender, error: unknown): void;
    /** Takes back all records of a sender, none of which is stored, because their topic has another partition count now. */
    onMisrouted(topic: string, records: PendingRecord[]): void;
    /** Called when a sender has no more records, and its topic is closed. */
    onClosed(sender: PartitionSender): Promise<void>;
}
export declare class PartitionSender {
    #private;
    readonly topic: string;
    readonly partition: number;
    /** The next sequence number and the last offset, as of the last stored batch. It is undefined until the first batch is sent. */
    position: Place | undefined;
    /** The send loop, while it runs. It ends when all records are stored or have failed. */
    running: Promise<void> | undefined;
    constructor(context: SenderContext, topic: string, partition: number, { maxBatchBytes, inKafka }: TopicMetadata);
    add(pending: PendingRecord): void;
}
