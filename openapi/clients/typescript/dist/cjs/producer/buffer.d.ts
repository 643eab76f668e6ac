import type { Ack, Outgoing } from "../record.js";
import type { Server } from "../server.js";
/** A record without an outcome. */
export interface PendingRecord {
    record: Outgoing;
    deadline: number;
    /** How many records were taken before it. */
    number: number;
    result: Promise<Ack>;
    resolve: (ack: Ack) => void;
    reject: (error: unknown) => void;
}
export declare class SendBuffer {
    #private;
    constructor(server: Server, maxBytes?: number);
    /**
     * Takes a record, or throws "blocked". Nothing can make a caller wait here, and a program may well send a million
     * records before it awaits the first. So the bound holds only while the server takes none.
     */
    add(record: Outgoing): PendingRecord;
    resolve(pending: PendingRecord, ack: Ack): void;
    reject(pending: PendingRecord, error: unknown): void;
    /** Removes and rejects the records whose deadline is before a time. The queue must have the oldest record first. */
    rejectOverdue(queue: PendingRecord[], time: number, error: unknown): PendingRecord[];
    /** Notes an error for the next flush, and for whoever closes the topic. */
    noteError(topic: string, error: unknown): void;
    /** Waits for the records that were sent to a topic so far. Returns their errors, after the topic's first since the last call. */
    flushTopic(topic: string): Promise<unknown[]>;
    /** Waits for all records that were sent so far. Throws the first error since the last flush. */
    flush(): Promise<void>;
}
