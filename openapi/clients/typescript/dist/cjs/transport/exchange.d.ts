import { OncelogError } from "../errors.js";
/** A request times out if the server sends nothing for this long. */
export declare const silenceMs = 30000;
export type Init = RequestInit & {
    headers: Record<string, string>;
};
export interface ExchangeOptions {
    /** Extends the timeout for the start of the response, for a long poll or a large upload. */
    extraMs: number;
    signal: AbortSignal | undefined;
}
/** The parts of a response that the client uses. */
export type Answer = Pick<Response, "ok" | "status" | "type" | "url"> & {
    headers: Pick<Headers, "get">;
};
export type Exchanged = {
    answer: Answer;
    text: string;
};
/** Returns a response with its whole body. It throws if the body is cut off, as if there had been no response. `send` is the fetch function. */
export declare function exchange(send: typeof fetch, url: string, init: Init, { extraMs, signal }: ExchangeOptions): Promise<Exchanged>;
/** True in a page and in its workers, but not on a server that imitates a page in order to render it. */
export declare const usesBrowserFetch: () => boolean;
/** The failures to connect whose outcome is unknown only because a program's own transport may have tried before. */
export declare const doubtfulConnectionFailures: WeakSet<OncelogError>;
/** Recognises the error with which Next.js stops prerendering a page. The client must rethrow it unchanged. */
export declare const isFromNextJs: (error: unknown) => boolean;
/**
 * Converts what fetch has thrown into an "unreachable" error for the server at the URL `base`. The result says whether a retry can
 * help, and whether the request may have reached the server.
 *
 * If the transport `mayHaveRetried`, as a program's own can, a failed connection says nothing about its earlier attempts.
 */
export declare function unanswered(base: string, error: unknown, mayHaveRetried: boolean): unknown;
