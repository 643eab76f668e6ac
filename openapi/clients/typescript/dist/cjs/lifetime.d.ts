export declare class ReaderLifetime {
    #private;
    /** `advice` ends the error about a reader that is used after it has ended early. It says how to continue reading. */
    constructor(advice: string);
    /** The signal for the reader's requests. It is aborted when the reader is cancelled. */
    get signal(): AbortSignal;
    /** Yields the pages until the reader is cancelled. If the caller's `signal` is aborted, it throws the reason. */
    run<Page>(pages: AsyncGenerator<Page, void>, signal: AbortSignal | undefined): AsyncGenerator<Page, void, undefined>;
    /**
     * Makes a generator's `return` cancel the reader. The built-in `return` would queue behind the wait for the next record, so a
     * cancelled follower would keep its connection until a record arrives.
     *
     * A generator that has ended early looks like an empty topic, so using it again throws. A `next` after `return` or an
     * abort does not, because that is how a running loop learns that another part of the program has cancelled it.
     */
    watch<T>(records: AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined>;
}
