import { type Outgoing } from "../record.js";
import type { Schemas } from "../server.js";
import type { Job } from "./job.js";
/** A failed attempt. Anything can be thrown, even undefined. */
export interface Failure {
    partition: number;
    record: Schemas["StoredRecord"];
    /** The number of the attempt, counted from 1. */
    attempt: number;
    error: unknown;
    /** If true, the record becomes a dead letter without further attempts, provided that there is a dead-letter topic. */
    shed?: boolean;
}
/**
 * Reports a failure, and returns the delay before the next attempt. After the last attempt, it also returns the variants of the
 * record's dead letter.
 *
 * If the handler's producer is fenced or has stopped, every healthy record would fail too and become a dead letter, so this stops
 * the workers instead. It first allows one retry, because the handler may create a new producer for each call. A handler that
 * returns a generator stops the workers at once.
 */
export declare function countFailure(job: Job, { partition, record, attempt, error, shed }: Failure): {
    delayMs: number;
    variants?: Outgoing[];
};
/** Logs that a record has become a dead letter. That does not go to `onError`, whose calls stand for failed attempts. */
export declare function logStoredDeadLetter(job: Job, { partition, record, attempt, error }: Failure): void;
/** Calls `store` with each variant of a dead letter in order, until the server does not refuse one for its content. */
export declare function storeFirstAcceptedVariant<T>(variants: Outgoing[], store: (variant: Outgoing[]) => Promise<T>): Promise<T>;
