import { type EachAck } from "./each_ack.js";
import type { NameFence } from "./fence.js";
import { type SendContext } from "./options.js";
import type { IdPool } from "./producer/id_pool.js";
import { type Ack, type Outgoing, type SendOptions } from "./record.js";
import { type Schemas, type Server } from "./server.js";
import { type Topics } from "./topics.js";
export interface AppendOptions extends SendOptions {
    /** Any text that names the event. Without one, only the retries of this call are recognised. */
    idempotencyKey?: string;
}
export interface AppendEachOptions {
    /** A JSON pointer into each value, such as "/id", or "digest" for its bytes. A list builds the key from several fields. */
    idempotencyKeyFrom: string | readonly string[];
    /** The record key of all values. */
    key?: string | null | undefined;
    /** A JSON pointer to each value's own record key, such as "/customer". Each value goes to the partition of its key. */
    keyFrom?: string;
    partition?: number;
    /** What happens if a value has no idempotency key: the whole call is refused (the default), or the value is stored. */
    missingKey?: "refuse" | "store";
    /** Counts a value with a known idempotency key as a duplicate even if it differs from the stored record. By default, it is refused. */
    unchecked?: boolean;
}
/** Collects records that are stored together or not at all. */
export interface Transaction {
    /** Adds a record. It makes no request, so there is nothing to await. */
    send(topic: string, value: unknown, options?: SendOptions): void;
}
/** Calls `fill`, and returns the records that it has sent and its return value. `subject` names it in errors. */
export declare function collect(fill: (tx: Transaction) => unknown, subject: string, context: SendContext): Promise<{
    records: Outgoing[];
    returned: unknown;
}>;
interface TransactOptions {
    deadline: number;
    idempotencyKey?: string | undefined;
    /** The consumer positions that a worker commits atomically with the records. */
    commits?: Schemas["TransactionCommit"][];
    signal?: AbortSignal;
}
/** How many partitions one transaction may append to. */
export declare const maxDestinations = 100;
/** Sends each write, and retries it until it gets a final response or reaches its deadline. */
export declare class Writer {
    #private;
    constructor(server: Server, topics: Topics, idPool: IdPool, fence: NameFence);
    append(record: Outgoing, idempotencyKey: string | undefined): Promise<Ack>;
    appendEach(topic: string, values: Iterable<unknown>, options: AppendEachOptions): Promise<EachAck>;
    /**
     * Stores records atomically, together with a consumer's commits.
     *
     * A record without a partition or a record key goes to the partition that its `home` selects. A worker sets `home` to the
     * partition of the input record, which keeps the results of one input partition in order. Without a `home`, the idempotency key
     * selects the partition, so that a repeat by another process is the same request.
     *
     * If the server refuses the transaction because a topic's partition count has changed, the records are routed again.
     */
    transact(records: Outgoing[], options: TransactOptions): Promise<Ack[]>;
}
/** Returns an idempotency key as UTF-8, or its digest if it is too long or cannot be in a header. The default is a random key. */
export declare function sendableKey(key?: string): Promise<Uint8Array>;
export {};
