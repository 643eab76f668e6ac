import { Admin } from "./admin.js";
import type { EachAck } from "./each_ack.js";
import { type ProducerOptions } from "./producer/producer.js";
import { type Place } from "./producer/producer_id.js";
import { type ReadOptions, type ReadTopicOptions, type TopicReader } from "./reader.js";
import { type Ack, type SendOptions, type StoredRecord } from "./record.js";
import { type ServerOptions } from "./server.js";
import { type AppendEachOptions, type AppendOptions, type Transaction } from "./transaction.js";
import type { WorkOptions } from "./worker/job.js";
export interface ClientOptions extends ServerOptions, ProducerOptions {
    /**
     * The size of the send buffer. While it is full and the server is not accepting records, `send` rejects further ones. Default:
     * 32 MiB.
     */
    bufferBytes?: number;
}
/** Sends and reads records. Use one client for the whole program. `T` is the type of values; it is not checked. */
export declare class Client extends Admin {
    #private;
    constructor(url: string, options?: ClientOptions);
    /**
     * Sends a record. The promise resolves when it is on disk. It is much faster to send many at the same time.
     *
     * Records with the same record key go to the same partition, and those without one are distributed round-robin. If the producer
     * has a name, records without a key go to partition 0, and without `resume` so do those with a key. The records of each
     * partition are stored in the order of the calls.
     */
    send(topic: string, value: unknown, options?: SendOptions): Promise<Ack>;
    /**
     * Waits until all writes so far have ended, and throws the first error of `send` since the last flush. An append or a
     * transaction reports its error only through its own promise.
     *
     * It does not wait for a transaction whose function is still running. In an edge function, it waits only for `send`.
     */
    flush(): Promise<void>;
    /**
     * Flushes, and makes `send` refuse further records. With `resume`, it throws if any record has failed, or if the
     * input was shorter than in an earlier run. Other clients need not be closed. Later appends and transactions are not refused.
     */
    close(): Promise<void>;
    /**
     * Returns the position of the named producer in a partition, after all records sent so far. It counts only the
     * records of `send`. It claims the name, which fences the clients that have claimed it before. To continue an
     * import, prefer the option `resume`, which also notices a changed input.
     */
    place(topic: string, partition?: number): Promise<Place>;
    /**
     * Stores one record. A later call with the same idempotency key, also by another process, stores nothing and returns
     * a duplicate.
     */
    append(topic: string, value: unknown, options?: AppendOptions): Promise<Ack>;
    /**
     * Stores JSON values with one request, and leaves out those whose idempotency keys the topic knows. If such a value
     * differs from the stored record, the call fails with "key-reused", but the other values are stored. Unlike `append`, it is
     * not fenced when another client claims the producer's name.
     */
    appendEach(topic: string, values: Iterable<unknown>, options: AppendEachOptions): Promise<EachAck>;
    /**
     * Stores what `fill` sends, all or nothing, unless it throws. Returns where the records are, in their order. The topics
     * must exist, because a transaction creates none.
     */
    transaction(fill: (tx: Transaction) => unknown, options?: {
        idempotencyKey?: string;
    }): Promise<Ack[]>;
    /**
     * Reads a partition until it has caught up, so it also gets records that arrive meanwhile. Throws "position-lost" if
     * the topic is created again in the meantime, or a restore undoes records that were read.
     */
    read<T = unknown>(topic: string, options?: ReadOptions): AsyncGenerator<StoredRecord<T>, void, undefined>;
    /**
     * Reads all partitions, each in order, until it has caught up, so it also gets records that arrive meanwhile. With
     * `follow`, it waits for more until the topic is closed. After a `break` or an error, continue with a new reader at its `cursor`.
     */
    readTopic<T = unknown>(topic: string, options?: ReadTopicOptions): TopicReader<T>;
    /**
     * Calls `handler` for each record that the consumer has not done yet, until the `signal`, or else Ctrl-C, or the end
     * of a closed topic. A record is done when the handler returns, and is committed once this client's writes so far have
     * ended. If the handler throws or returns an error, it is called again later, and the partition waits, or with
     * `concurrency` only the record's key. After a crash, the last records may come again.
     * If the handler keeps failing because its producer is fenced or has stopped, this rejects with the handler's error.
     */
    work<T = unknown>(topic: string, consumer: string, handler: (record: StoredRecord<T>) => unknown, options?: WorkOptions): Promise<void>;
    /** Like `work`, but what the handler sends with its transaction is stored with the commit: exactly once. */
    transform<T = unknown>(topic: string, consumer: string, handler: (record: StoredRecord<T>, tx: Transaction) => unknown, options?: WorkOptions): Promise<void>;
}
