import { type Outgoing } from "../record.js";
import type { Schemas } from "../server.js";
import type { Job } from "./job.js";
/** A failed attempt. Anything can be thrown, even undefined. */
export interface Failure {
    partition: number;
    record: Schemas["StoredRecord"];
    /** Counted from 1. */
    attempt: number;
    error: unknown;
    /** The record gets no further attempt, provided that there is a dead-letter topic. */
    shed?: boolean;
}
/**
 * Reports a failure. Returns the delay before the next attempt, and after the last one the forms of the record's letter.
 *
 * If the handler's producer is fenced or has stopped, every healthy record would fail too and become a dead letter, so it stops
 * the workers instead. It first allows one retry, because the handler may create a new producer for each call. A generator in
 * place of a function stops them at once.
 */
export declare function countFailure(job: Job, { partition, record, attempt, error, shed }: Failure): {
    delayMs: number;
    variants?: Outgoing[];
};
/** Logs that a record has become a dead letter. That does not go to `onError`, whose calls stand for failed attempts. */
export declare function logStoredDeadLetter(job: Job, { partition, record, attempt, error }: Failure): void;
/** Calls `store` with one form of a letter after the other, until the server does not refuse its content. */
export declare function storeFirstAcceptedVariant<T>(variants: Outgoing[], store: (variant: Outgoing[]) => Promise<T>): Promise<T>;
