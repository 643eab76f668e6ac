import { type Server } from "../server.js";
import type { Shape, Topics } from "../topics.js";
import type { Backlog, Sent } from "./buffer.js";
import type { Combiner } from "./combiner.js";
import { type Identities, type Place } from "./producer_id.js";
/** What the lanes of a client share. */
export interface Shared {
    server: Server;
    combiner: Combiner;
    topics: Topics;
    backlog: Backlog;
    /** Returns the error that the program gets for a failed batch. */
    explain(lane: Lane, error: unknown): unknown;
    ids: Identities;
    /** Called for the first failed batch of a named producer, after which the lane sends no more. */
    onStopped(lane: Lane, error: unknown): void;
    /** Called when a lane has no more records, and its topic is closed. */
    onClosed(lane: Lane): Promise<void>;
}
export declare class Lane {
    #private;
    readonly topic: string;
    readonly partition: number;
    /** After the last batch that is stored; undefined before the first is sent. */
    place: Place | undefined;
    /** Ends when all records have an outcome. */
    work: Promise<void> | undefined;
    constructor(shared: Shared, topic: string, partition: number, { maxBatchBytes, inKafka }: Shape);
    add(sent: Sent): void;
}
