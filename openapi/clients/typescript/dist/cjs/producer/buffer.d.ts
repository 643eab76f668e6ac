import type { Ack, Outgoing } from "../record.js";
import type { Server } from "../server.js";
/** A record that `send` has accepted, with the promise that its caller has got. */
export interface PendingRecord {
    record: Outgoing;
    deadline: number;
    /** How many records the buffer had accepted before this one. */
    number: number;
    /** The partition count that has chosen its partition, if the server is to check that. */
    partitionCount: number | undefined;
    result: Promise<Ack>;
    resolve: (ack: Ack) => void;
    reject: (error: unknown) => void;
}
export declare class SendBuffer {
    #private;
    constructor(server: Server, maxBytes?: number);
    get isEmpty(): boolean;
    /** How many records have failed so far, including those that were never accepted. */
    get failures(): number;
    /**
     * Accepts a record, or throws "blocked". `send` cannot block its caller, and a correct program may send a million records
     * before it awaits the first. The size limit is therefore enforced only while the server is not accepting records.
     */
    add(record: Outgoing): PendingRecord;
    resolve(pending: PendingRecord, ack: Ack): void;
    reject(pending: PendingRecord, error: unknown): void;
    /** Removes and rejects the records whose deadline is before `time`. The queue must have the oldest record first. */
    rejectOverdue(queue: PendingRecord[], time: number, error: unknown): PendingRecord[];
    /** Remembers an error for the next `flush`, and for the next `flushTopic` of its topic. */
    noteError(topic: string, error: unknown): void;
    /**
     * Waits for the records that were sent to a topic so far, and returns their errors. If any of the topic's records has failed
     * since the last call, the earliest such error comes first.
     */
    flushTopic(topic: string): Promise<unknown[]>;
    /** Waits for all records that were sent so far, and leaves their errors to the program. */
    settled(): Promise<void>;
    /** Waits for all records that were sent so far. Throws the first error since the last flush. */
    flush(): Promise<void>;
}
