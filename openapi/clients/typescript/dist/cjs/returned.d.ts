/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export declare function checkReturned(returned: unknown, subject: string): void;
/**
 * Warns if a function that has sent nothing returns what seems to be its result. One that takes the transaction may skip a
 * record on purpose, and return something by chance, as in `isValid && tx.send(…)` or `return skipped++`.
 */
export declare function warnOfUnsentResult(returned: unknown, subject: string, takesTransaction: boolean): void;
