import type { Backlog } from "./backlog.js";
import { type Place } from "./identities.js";
import { type Ack, type SendOptions } from "./record.js";
import type { Server } from "./server.js";
import type { Topics } from "./topics.js";
export declare class Producer {
    #private;
    constructor(server: Server, topics: Topics, backlog: Backlog, name: string | undefined);
    send(topic: string, value: unknown, options: SendOptions): Promise<Ack>;
    /** Waits for the records that were sent to a topic so far. Returns errors if any has failed since the last call. */
    settle(topic: string): Promise<unknown[]>;
    /** Forgets a topic once `end` has closed or deleted it. */
    ending<T>(topic: string, end: () => Promise<T>): Promise<T>;
    place(topic: string, partition: number): Promise<Place>;
}
