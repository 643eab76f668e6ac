import type { components } from "./api.js";
export type Problem = components["schemas"]["Problem"];
type Failure = Pick<Problem, "detail" | "outcome" | "retryable"> & {
    code: Problem["code"] | "unreachable" | "foreign-answer" | "stopped" | "blocked";
};
/** A request was refused, or not answered in time. */
export declare class OncelogError extends Error {
    /** The HTTP status; 0 if there was no answer. */
    readonly status: number;
    /** All members of the server's answer, such as `earliestOffset`. */
    readonly problem?: Problem | undefined;
    /** The server's pages under /problems explain each code. */
    readonly code: Failure["code"];
    /** "not-applied": nothing was stored; "unknown": the record may have been stored. */
    outcome: Problem["outcome"];
    readonly retryable: boolean;
    constructor(failure: Failure, 
    /** The HTTP status; 0 if there was no answer. */
    status?: number, 
    /** All members of the server's answer, such as `earliestOffset`. */
    problem?: Problem | undefined);
}
export declare const hasCode: (error: unknown, code: string) => boolean;
export declare const hasAnyCode: (error: unknown, codes: string[]) => boolean;
/** Tells whether a request has certainly changed nothing. */
export declare const isRefusal: (error: unknown) => error is OncelogError;
/** Tells whether records were refused as malformed or too large, so that others may be taken. */
export declare const blamesContent: (error: unknown) => boolean;
/**
 * Tells whether a request was refused as too large after an attempt without an answer. That attempt was as large, so it can
 * be stored only if a limit has been lowered since. A look at the server settles it.
 */
export declare const isTooLargeAfterLoss: (error: unknown) => boolean;
/** Returns an error for input that cannot be sent, with the code that the server would give. */
export declare function invalid(detail: string): TypeError;
/** Returns the error for a record of a named producer that comes after one that has failed. */
export declare function stopped(failure: unknown): OncelogError;
/** The refusals of missing topics that were deleted recently, so that an append would not create them. */
export declare const autoCreatePauses: WeakSet<OncelogError>;
/** Marks an error that a producer gives for every further record, although its code is not "stopped". */
export declare const markStopped: (error: unknown) => unknown;
/** Tells whether an error, or any that it wraps in `cause` or `errors`, comes from a producer that is fenced or has stopped. */
export declare function blamesProducer(thrown: unknown): boolean;
export {};
