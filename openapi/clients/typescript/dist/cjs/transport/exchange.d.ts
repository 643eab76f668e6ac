/** A request times out if the server sends nothing for this long. */
export declare const silenceMs = 30000;
type Init = RequestInit & {
    headers: Record<string, string>;
};
/**
 * Returns a response with its whole body. It throws if the body is cut off, as if there had been no response. `send` is the fetch
 * function. `extraMs` extends the timeout for the start of the response, for a long poll or a large upload.
 */
export declare function exchange(send: typeof fetch, url: string, init: Init, { extraMs, signal }: {
    extraMs: number;
    signal: AbortSignal | undefined;
}): Promise<{
    answer: Response;
    text: string;
}>;
/** True in a page and in its workers, but not on a server that imitates a page in order to render it. */
export declare const usesBrowserFetch: () => boolean;
/** Recognises the error with which Next.js stops prerendering a page. The client must rethrow it unchanged. */
export declare const isFromNextJs: (error: unknown) => boolean;
/**
 * Converts what fetch has thrown into an "unreachable" error for the server at the URL `base`. The result says whether a retry can
 * help, and whether the request may have reached the server.
 */
export declare function unanswered(base: string, error: unknown): unknown;
export {};
