/**
 * Throws an error that a function has returned. If it has returned a list of promises, this returns one promise for all of them, which
 * the caller must await. `subject` names the function.
 */
export declare function checkReturned(returned: unknown, subject: string): Promise<unknown> | undefined;
/** Tells whether a handler takes only the record. Its `length` alone would not do, because that omits rest and optional parameters. */
export declare function lacksTransaction(handler: (...parameters: never[]) => unknown): boolean;
/** Throws if a transform's handler that takes no transaction has returned something that looks like a result. */
export declare function refuseReturnedResult(returned: unknown, subject: string): void;
