/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export declare function checkReturned(returned: unknown, subject: string): void;
/**
 * Warns of a transform that returns its results, and never sends any. A handler that takes the transaction may only be skipping
 * its first records, and return something by chance, as in `isOrder ? tx.send(…) : (customers[key] = value)`. Its warning
 * therefore waits for many such records, or for the end of the transform.
 */
export declare class UnsentResults {
    #private;
    constructor(subject: string, takesTransaction: boolean);
    noteCall(sentRecords: number, returned: unknown): void;
    warnIfAny(): void;
}
