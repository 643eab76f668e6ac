import { type Ack, type SendOptions } from "../record.js";
import type { Server } from "../server.js";
import { type Topics } from "../topics.js";
import type { SendBuffer } from "./buffer.js";
import type { Place, ProducerIds } from "./producer_id.js";
export interface ProducerOptions {
    /**
     * A name that no other running program uses. The server remembers what `send` has stored under it. The client claims it
     * with its first `send`, `place` or `transaction`. If another client claims it later, `send`, `append` and `transaction`
     * fail with "producer-fenced".
     */
    producer?: string;
    /**
     * Each run of the named producer sends its whole input, in the same order. The client skips the records that earlier
     * runs have stored, and fails if they differ. Only `close` confirms the input. "unchecked" skips without comparing.
     */
    resume?: boolean | "unchecked";
}
export declare class Producer {
    #private;
    constructor(server: Server, topics: Topics, buffer: SendBuffer, ids: ProducerIds, { producer: name, resume }: ProducerOptions);
    send(topic: string, value: unknown, options: SendOptions): Promise<Ack>;
    /** Fails a record that has not reached the buffer. */
    refuse(topic: string, error: unknown): Promise<never>;
    /** Stops accepting records, flushes, and checks that a resumed input was complete. */
    close(): Promise<void>;
    /** Throws unless a resuming producer has stored its whole input, for one topic or for all. */
    checkInputStored(topic?: string): Promise<void>;
    /** Waits for the records that were sent to a topic so far. Returns errors if any has failed since the last call. */
    flushTopic(topic: string): Promise<unknown[]>;
    /** Calls `end`, which closes or deletes a topic, and then drops the state of that topic. */
    endTopic<T>(topic: string, end: () => Promise<T>): Promise<T>;
    /** Returns how many records the named producer has stored in a partition, in all of its runs, and the offset of the last. */
    place(topic: string, partition: number): Promise<Place>;
}
