import { type Ack, type Outgoing, type SendOptions } from "./record.js";
import { type Schemas, type Server } from "./server.js";
import type { Topics } from "./topics.js";
export interface AppendOptions extends SendOptions {
    /** Any text that names the event. Default: a random one, so that only the retries of this call are recognised. */
    idempotencyKey?: string;
}
/** Collects records that are stored together or not at all. */
export interface Transaction {
    /** Adds a record. It makes no request, so there is nothing to await. */
    send(topic: string, value: unknown, options?: SendOptions): void;
}
/** Returns what a function sends with its transaction. */
export declare function collect(fill: (tx: Transaction) => unknown): Promise<Outgoing[]>;
interface TransactOptions {
    deadline: number;
    idempotencyKey?: string | undefined;
    commit?: Schemas["TransactionCommit"];
    signal?: AbortSignal;
}
/** Sends one request for each write, until it is answered. */
export declare class Writer {
    #private;
    constructor(server: Server, topics: Topics);
    append(record: Outgoing, idempotencyKey: string | undefined): Promise<Ack>;
    /**
     * Stores records, and a consumer's commit if there is one. Records without a record key follow the commit's
     * partition, which keeps their order. Without a commit they follow the idempotency key, so that a repeat by another
     * process is the same request.
     */
    transact(records: Outgoing[], { deadline, idempotencyKey, commit, signal }: TransactOptions): Promise<Ack[]>;
}
export {};
