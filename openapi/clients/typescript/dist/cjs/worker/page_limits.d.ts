export declare class PageLimits {
    #private;
    /** Cuts a page to its partition's limit. A later claim fetches the other records again. */
    shorten<RecordPage extends {
        records: {
            offset: number;
        }[];
    }>(partition: number, page: RecordPage): RecordPage;
    /**
     * Adjusts a partition's limit after a commit that stored the results of `stored` out of `calls` handler calls.
     *
     * If a refusal has wasted later calls, the limit becomes the number of calls up to and including the refused one.
     * Each full page that is stored doubles the limit.
     */
    noteCommit(partition: number, calls: number, stored: number): void;
}
