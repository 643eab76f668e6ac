/** A request times out if the server sends nothing for this long. */
export declare const silenceMs = 30000;
type Init = RequestInit & {
    headers: Record<string, string>;
};
/** Returns a response with its whole body. It throws if the body is cut off, as if there had been no response. */
export declare function exchange(send: typeof fetch, url: string, init: Init, { extraMs, signal }: {
    extraMs: number;
    signal: AbortSignal | undefined;
}): Promise<{
    answer: Response;
    text: string;
}>;
/** Recognises the error with which Next.js stops prerendering a page. The client must rethrow it unchanged. */
export declare const isFromNextJs: (error: unknown) => boolean;
/** Returns the error for a request to the server at `base` that has failed with `error`. */
export declare function unanswered(base: string, error: unknown): unknown;
export {};
