export declare class PageLimits {
    #private;
    /** Leaves the records beyond the partition's limit to a later claim. */
    shorten<Page extends {
        records: {
            offset: number;
        }[];
    }>(partition: number, page: Page): Page;
    /** Expects the next refusal after as many records as this one. Each full page without one doubles the limit. */
    noteCommit(partition: number, calls: number, stored: number): void;
}
