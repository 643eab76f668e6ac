/** The time since a batch with `baseSeq` 0 was first sent under its producer id and epoch. */
export declare class RetryAge {
    #private;
    /** Notes that the batch is being sent, and returns its age. The monotonic clock alone would miss a suspension. */
    noteSend(): number;
}
/** Notes that a request with these batches is being sent, and returns the value of its header, if it needs one. */
export declare function noteSends(batches: RetryAge[]): string | undefined;
