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
    /**
     * If true, the record becomes a dead letter without further attempts, provided that there is a dead-letter topic. A concurrent
     * worker sets it when one failing record key blocks all others; see `Window.shouldGiveUpEarly`.
     */
    givesUpEarly?: boolean;
}
/**
 * Reports a failure, and returns the delay before the next attempt. After the last attempt, it also returns the variants of the
 * record's dead letter: a full copy, and smaller ones in case the server refuses that.
 *
 * Two kinds of error stop the workers instead:
 *
 * - The handler appends with a producer that is fenced or has stopped. Every healthy record would then fail too, and become a
 *   dead letter. One retry is allowed first, because the handler may create a new producer for each call.
 * - The handler has made a `HandlerMistake`, such as returning a generator. This stops the workers at once.
 */
export declare function countFailure(job: Job, failure: Failure): {
    delayMs: number;
    variants?: Outgoing[];
};
/** Logs that a record has become a dead letter. That does not go to `onError`, whose calls stand for failed attempts. */
export declare function logStoredDeadLetter(job: Job, { partition, record, attempt, error }: Failure): void;
/**
 * Calls `store` with the first variant of a dead letter. If the server refuses that as malformed or too large, it tries the next.
 */
export declare function storeFirstAcceptedVariant<T>(variants: Outgoing[], store: (variant: Outgoing[]) => Promise<T>): Promise<T>;
