export declare const isInPage: () => boolean;
/** Runs a poll with a signal that is also aborted if the page is hidden. In that case, it returns only once the page is back. */
export declare function pollUntilHidden<T>(signal: AbortSignal | undefined, poll: (signal: AbortSignal) => Promise<T>): Promise<{
    result: T;
    wasHidden: boolean;
}>;
