// Limits how many records of a partition a serial worker handles before it commits, after the server has refused a result there.
// A result is a record that the handler of `transform` passes to `tx.send`.
//
// Results are stored in order, so the handler calls after a refused result have to be repeated. If a backlog has many such
// results, as for a tenant whose topic was deleted, each of them would otherwise waste a whole page of calls.
export class PageLimits {
    /** The most records in a page, by partition. */
    #limits = new Map();
    /** Cuts a page to its partition's limit. A later claim fetches the other records again. */
    shorten(partition, page) {
        const limit = this.#limits.get(partition) ?? page.records.length;
        const firstLeftOut = page.records[limit];
        if (!firstLeftOut)
            return page;
        return { ...page, records: page.records.slice(0, limit), nextOffset: firstLeftOut.offset, atEnd: false };
    }
    /**
     * Adjusts a partition's limit after a commit that stored the results of `stored` out of `calls` handler calls.
     *
     * If a refusal has wasted later calls, the limit becomes the number of calls up to and including the refused one.
     * Each full page that is stored doubles the limit.
     */
    noteCommit(partition, calls, stored) {
        const usefulCalls = stored + 1; // includes the refused one
        if (calls > usefulCalls)
            this.#limits.set(partition, usefulCalls);
        else if (stored === this.#limits.get(partition))
            this.#limits.set(partition, 2 * stored);
    }
}
