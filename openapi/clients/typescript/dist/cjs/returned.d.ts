/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export declare function checkReturned(returned: unknown, subject: string): void;
/** Warns if a transform's handler that takes no transaction has returned something that looks like a result. */
export declare function warnOfReturnedResult(returned: unknown, subject: string): void;
