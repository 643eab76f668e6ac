import { eachAckOf } from "./each_ack.js";
/** A program may load the package twice, with import and with require. The errors of both copies have this mark. */
const mark = Symbol.for("oncelog.error");
/** The server has refused a request, or has not responded in time. */
export class OncelogError extends Error {
    status;
    problem;
    /** The server's pages under /problems explain each code. */
    code;
    /** "not-applied": nothing was stored; "unknown": the record may have been stored. */
    outcome;
    retryable;
    constructor(
    /** A copy of another error has that error's `message` instead of a `detail`. */
    failure, 
    /** The HTTP status, or 0 if there was no response. */
    status = 0, 
    /** All fields of the server's response, such as `earliestOffset`. */
    problem) {
        super("message" in failure ? failure.message : `${failure.detail} (${failure.code})`);
        this.status = status;
        this.problem = problem;
        this.name = "OncelogError";
        this.code = failure.code;
        this.outcome = failure.outcome;
        this.retryable = failure.retryable;
        if (!problem?.others)
            return;
        this.refusedIndexes = (problem.errors ?? []).map(({ pointer }) => Number(pointer.slice("/".length)));
        this.others = eachAckOf(problem.others);
    }
}
// Make `instanceof OncelogError` check the mark, so that it recognises the errors of both copies. Subclasses keep the usual check.
Object.defineProperty(OncelogError.prototype, mark, { value: true });
Object.defineProperty(OncelogError, Symbol.hasInstance, {
    value(value) {
        return this === OncelogError ? mark in Object(value) : Object.prototype.isPrototypeOf.call(this.prototype, Object(value));
    },
});
export const hasCode = (error, code) => error instanceof OncelogError && error.code === code;
export const hasAnyCode = (error, codes) => codes.some((code) => hasCode(error, code));
/** Tells whether a request has certainly changed nothing. */
export const isRefusal = (error) => error instanceof OncelogError && error.outcome === "not-applied";
/** Returns an error with another outcome. It makes a copy, because other calls may have got the same error. */
export function withOutcome(error, outcome) {
    if (!(error instanceof OncelogError))
        return error;
    const { code, message, retryable, status, problem } = error;
    return new OncelogError({ code, message, outcome, retryable }, status, problem);
}
/** Tells whether records were refused as malformed or too large. The server may then still accept other records. */
export const blamesContent = (error) => error instanceof OncelogError && [400, 413, 422].includes(error.status);
/**
 * Tells whether a request was refused as too large after an attempt that got no response. That attempt was just as large, so it
 * can be stored only if a limit has been lowered since. The caller has to ask the server to find out.
 */
export const isTooLargeAfterLoss = (error) => error instanceof OncelogError && error.status === 413 && error.outcome === "unknown";
/** Returns an error for input that cannot be sent, with the code that the server would give. */
export function invalid(detail) {
    return Object.assign(new TypeError(detail), { code: "malformed-request", outcome: "not-applied", retryable: false });
}
/** A mistake in a handler that would affect every record. It stops a worker, instead of counting as a failed attempt. */
export class HandlerMistake extends TypeError {
}
/** Returns the error for a record of a named producer that comes after one that has failed. */
export function stopped(failure) {
    const detail = `this record was not sent, because an earlier record has failed: ${failure.message}`;
    return new OncelogError({ code: "stopped", detail, outcome: "not-applied", retryable: false });
}
/** The "unknown-topic" errors whose topic was deleted recently. For a while, an append does not create such a topic again. */
export const autoCreatePauses = new WeakSet();
const stoppedMark = Symbol.for("oncelog.stopped");
/**
 * Marks an error that a producer gives for every further record, although its code is not "stopped". `blamesProducer` looks for
 * this mark.
 */
export const markStopped = (error) => Object.defineProperty(error, stoppedMark, { value: true });
/** Tells whether an error, or any that it wraps in `cause` or `errors`, comes from a producer that is fenced or has stopped. */
export function blamesProducer(thrown) {
    // The loop also visits the errors that it adds. A set holds each only once, so a cycle of causes cannot make it run forever.
    const errors = new Set([thrown]);
    for (const error of errors) {
        try {
            if (hasAnyCode(error, ["producer-fenced", "stopped"]) || stoppedMark in Object(error))
                return true;
            const { cause, errors: wrapped } = Object(error);
            errors.add(cause);
            if (Array.isArray(wrapped))
                for (const inner of wrapped)
                    errors.add(inner);
        }
        catch { } // anything can be thrown, even an object whose getters throw
    }
    return false;
}
