/** How long the server may be silent. */
export declare const silenceMs = 30000;
type Init = RequestInit & {
    headers: Record<string, string>;
};
/** Returns an answer with its whole body. One that is cut off counts as none. */
export declare function exchange(send: typeof fetch, url: string, init: Init, { extraMs, signal }: {
    extraMs: number;
    signal: AbortSignal | undefined;
}): Promise<{
    answer: Response;
    text: string;
}>;
/** With such an error, Next.js stops its attempt to render a page in advance. It has to get it back. */
export declare const isFromNextJs: (error: unknown) => boolean;
/** Returns the error for a request to the server at `base` that has failed with `error`. */
export declare function unanswered(base: string, error: unknown): unknown;
export {};
