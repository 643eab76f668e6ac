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
 * Warns of options that a method would ignore. A falsy value passes, as in `isKeyed && { key }`. `next` is the argument after
 * the options: Array.map and forEach pass an index and then their array.
 */
export declare function checkOptions(method: keyof typeof optionsByMethod, options: unknown, next?: unknown): void;
/**
 * Returns a shallow copy of the named options, because a program may change or reuse its objects as soon as a call has
 * returned. Unlike a spread, it includes inherited ones, such as the methods of a class.
 */
export declare function copyOptions<Options, Name extends keyof Options>(options: Options, names: readonly Name[]): Pick<Options, Name>;
export {};
