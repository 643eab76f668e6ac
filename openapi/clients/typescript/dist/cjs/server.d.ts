import type { components } from "./api.js";
import { OncelogError } from "./errors.js";
import { type Deadline } from "./transport/deadline.js";
import { type RetryAge } from "./transport/retry_age.js";
import { type TokenFunction } from "./transport/token.js";
import { Uplink } from "./transport/uplink.js";
export type Schemas = components["schemas"];
export interface ServerOptions {
    /**
     * The token, the bytes of a file that holds it, or a function that returns the current one. The function may be
     * asynchronous. It is called for each request, so it should keep a token until it is about to expire.
     */
    token?: string | Uint8Array | TokenFunction | undefined;
    /** How long requests are retried, in milliseconds. Default: 120 000. */
    giveUpAfter?: number;
    /** Called when a request is retried for the first time. Default: console.warn. */
    onRetry?: (error: OncelogError) => void;
    /** Used instead of the global fetch. */
    fetch?: typeof fetch;
}
export declare function path(...parts: (string | number)[]): string;
/** Waits, but only until the signal is aborted. */
export declare function pause(ms: number, signal?: AbortSignal): Promise<void>;
/** Returns the pause before the next attempt, after so many retries. */
export declare const retryDelayMs: (retries: number) => number;
/** The server refuses such a body every time, so no earlier attempt can have been stored either. */
export declare const blamesARecord: ({ problem }: OncelogError) => boolean | undefined;
/** The header Producer-Fence, with which the server refuses the write of a named client that has been replaced. */
export interface FenceHeader {
    value: string;
    /** Called if the write succeeds, but the response does not repeat the header. */
    onIgnored(): void;
}
export interface Request {
    /** A JSON field that a valid response has, or null if the response is a 204. */
    expectsField: string | null;
    deadline: Deadline;
    body?: string | undefined;
    /** The body has records, so it may have to wait for room on the line. */
    upload?: boolean;
    /** A worker's commit. Like an upload, it gets only a short response, so it need not go through fetch; see dispatch.ts. */
    isCommit?: boolean;
    /** Nothing else limits how many such requests a program starts at once, so it may have to wait for others to end. */
    isLimited?: boolean;
    /** A shared request may already have stored the record, so a failure has the outcome "unknown". */
    mayBeStored?: boolean | undefined;
    /** Preferences for the header Prefer, separated by commas. */
    prefer?: string | undefined;
    /** One for each of the request's batches whose `baseSeq` is 0. */
    retryAges?: RetryAge[];
    /** Sent as the header Producer-Bookmark. */
    bookmark?: string | undefined;
    fence?: FenceHeader | undefined;
    /** As `sendableKey` returns it. */
    idempotencyKey?: Uint8Array;
    signal?: AbortSignal | undefined;
    /** How much longer than usual the server may take to answer. */
    waitMs?: number;
    /**
     * The request waits for records, so a page ends it when the user leaves. Other requests are left to finish: a repeated read
     * from "latest" would skip the records that have arrived meanwhile.
     */
    isLongPoll?: boolean;
    /** The caller has another way, so a request beyond a quota is not retried. */
    optional?: boolean;
    /** Gets each response's body before it is parsed. */
    onResponseText?: (text: string) => void;
}
/** What has become of one request. */
export type Attempt<T> = {
    answer: T;
} | FailedAttempt;
export type FailedAttempt = {
    error: unknown;
    retryAfterMs: number;
};
/** Sends requests, with retries. */
export declare class Server {
    #private;
    readonly uplink: Uplink;
    constructor(url: string, options: ServerOptions);
    /** In the time of performance.now, which nobody can set. */
    deadline(): number;
    get failing(): boolean;
    /** Tells whether the last acknowledgement has offered POST /appends. A program's own fetch may not expect that route. */
    get offersAppends(): boolean;
    /** Tells whether that route takes idempotency keys, as the last acknowledgement of such a key has said. */
    get takesKeyedItems(): boolean | undefined;
    /**
     * A program's fetch, even a global one, its interceptors or its token function may depend on who is calling. Each append then
     * needs its own request.
     */
    get dependsOnCaller(): boolean;
    /** Sends a request once. */
    attempt<T>(method: string, path: string, request: Request): Promise<Attempt<T>>;
    /** Sends a request and retries it until the deadline. If the caller has made the `first` attempt, it goes on from there. */
    call<T>(method: string, path: string, request: Request, first?: Attempt<T>): Promise<T>;
}
