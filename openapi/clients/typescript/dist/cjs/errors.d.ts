import type { components } from "./api.js";
import { type EachAck } from "./each_ack.js";
/** The JSON body of the server's error responses. */
export type Problem = components["schemas"]["Problem"];
/**
 * The contents of an `OncelogError`. The client adds four codes to the server's:
 *
 * - "unreachable": the request got no response.
 * - "foreign-answer": the response is not in oncelog's format, and may come from a proxy.
 * - "stopped": the record was not sent, because an earlier record of the named producer has failed.
 * - "blocked": the record was not accepted, because the send buffer is full and the server is not taking records.
 */
type Failure = Pick<Problem, "detail" | "outcome" | "retryable"> & {
    code: Problem["code"] | "unreachable" | "foreign-answer" | "stopped" | "blocked";
};
/** The server has refused a request, or has not responded in time. */
export declare class OncelogError extends Error {
    /** The HTTP status, or 0 if there was no response. */
    readonly status: number;
    /** All fields of the server's response, such as `earliestOffset`. */
    readonly problem?: Problem | undefined;
    /** The server's pages under /problems explain each code. */
    readonly code: Failure["code"];
    /** "not-applied": nothing was stored; "unknown": the record may have been stored. */
    outcome: Problem["outcome"];
    readonly retryable: boolean;
    /** If `appendEach` has failed with "key-reused", the indexes of the first 100 refused values. `problem.refused` counts all. */
    readonly refusedIndexes?: number[];
    /** Set together with `refusedIndexes`. It is the result for the other values, which are all stored. */
    readonly others?: EachAck;
    constructor(
    /** A copy of another error has that error's `message` instead of a `detail`. */
    failure: Failure | (Omit<Failure, "detail"> & {
        message: string;
    }), 
    /** The HTTP status, or 0 if there was no response. */
    status?: number, 
    /** All fields of the server's response, such as `earliestOffset`. */
    problem?: Problem | undefined);
}
export declare const hasCode: (error: unknown, code: string) => boolean;
export declare const hasAnyCode: (error: unknown, codes: string[]) => boolean;
/** Tells whether a request has certainly changed nothing. */
export declare const isRefusal: (error: unknown) => error is OncelogError;
/** Returns an error with another outcome. It makes a copy, because other calls may have got the same error. */
export declare function withOutcome(error: unknown, outcome: Problem["outcome"]): unknown;
/** Tells whether records were refused as malformed or too large. The server may then still accept other records. */
export declare const blamesContent: (error: unknown) => boolean;
/**
 * Tells whether a request was refused as too large after an attempt that got no response. That attempt was just as large, so it
 * can be stored only if a limit has been lowered since. The caller has to ask the server to find out.
 */
export declare const isTooLargeAfterLoss: (error: unknown) => boolean;
/** Returns an error for input that cannot be sent, with the code that the server would give. */
export declare function invalid(detail: string): TypeError;
/** A mistake in a handler that would affect every record. It stops a worker, instead of counting as a failed attempt. */
export declare class HandlerMistake extends TypeError {
}
/** Returns the error for a record of a named producer that comes after one that has failed. */
export declare function stopped(failure: unknown): OncelogError;
/** The "unknown-topic" errors whose topic was deleted recently. For a while, an append does not create such a topic again. */
export declare const autoCreatePauses: WeakSet<OncelogError>;
/**
 * Marks an error that a producer gives for every further record, although its code is not "stopped". `blamesProducer` looks for
 * this mark.
 */
export declare const markStopped: (error: unknown) => unknown;
/** Tells whether an error, or any that it wraps in `cause` or `errors`, comes from a producer that is fenced or has stopped. */
export declare function blamesProducer(thrown: unknown): boolean;
export {};
