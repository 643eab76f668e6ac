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
type Method = keyof typeof optionsByMethod;
/**
 * Where `tx.send` is called, if that changes the check. A repeat of a keyed transaction stores nothing, so its records need no
 * idempotency keys. In a transform, a refused option stops the worker.
 */
export type SendContext = "keyed transaction" | "transform" | undefined;
/**
 * Refuses or warns of options that a method would ignore. `options` may be falsy, as in `isKeyed && { key }`.
 *
 * `nextArgument` is the argument after the options. If that is an array, the method is a callback of Array.map or forEach, and
 * `options` is only an index.
 */
export declare function checkOptions(method: Method, options: unknown, nextArgument?: unknown, context?: SendContext): void;
/**
 * Returns a shallow copy of the named options, because a program may change or reuse its objects as soon as a call has
 * returned. Unlike a spread, it includes inherited ones, such as the methods of a class.
 */
export declare function copyOptions<Options, Name extends keyof Options>(options: Options, names: readonly Name[]): Pick<Options, Name>;
export {};
