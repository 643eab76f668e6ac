declare const optionsByMethod: {
    "new Client": Set<string>;
    send: Set<string>;
    "tx.send": Set<string>;
    append: Set<string>;
    appendEach: Set<string>;
    transaction: Set<string>;
    read: Set<string>;
    readTopic: Set<string>;
    work: Set<string>;
    transform: Set<string>;
    listTopics: Set<string>;
    createTicket: Set<string>;
    createDurableTicket: Set<string>;
    erase: Set<string>;
    listDeadLetters: Set<string>;
    dismissAllDeadLetters: Set<string>;
};
/**
 * Warns of options that a method would ignore. `options` may be falsy, as in `isKeyed && { key }`.
 *
 * `next` is the argument after the options. If that is an array, the method is a callback of Array.map or forEach, and `options`
 * is only an index.
 */
export declare function checkOptions(method: keyof typeof optionsByMethod, options: unknown, next?: unknown): void;
/**
 * Returns a shallow copy of the named options, because a program may change or reuse its objects as soon as a call has
 * returned. Unlike a spread, it includes inherited ones, such as the methods of a class.
 */
export declare function copyOptions<Options, Name extends keyof Options>(options: Options, names: readonly Name[]): Pick<Options, Name>;
export {};
