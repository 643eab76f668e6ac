"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkOptions = checkOptions;
exports.copyOptions = copyOptions;
// Checks and copies the options that programs pass to the client's methods.
//
// In JavaScript, a method would silently ignore an option that belongs to another method, or is spelled as in another client. This
// file calls such an option "misplaced". `checkOptions` deals with each field of the options in one of three ways:
//
// - It refuses a misplaced option that would decide which records are stored or read.
// - It warns of any other misplaced option.
// - It accepts a name that resembles no option, because a program may keep its own fields in the same object. Such an object has
//   other uses, so nothing in it is refused.
const errors_js_1 = require("./errors.js");
const slips_js_1 = require("./slips.js");
const clientOptions = new Set(["token", "giveUpAfter", "onRetry", "fetch", "producer", "resume", "bufferBytes"]);
const recordOptions = ["key", "partition", "headers", "timestamp", "contentType"];
const readerOptions = ["where", "contains", "follow", "raw", "signal"];
const workerOptions = [
    ...["from", "concurrency", "workers", "member", "leaseMs", "maxRecords", "retryDelayMs", "deadLetterTopic", "maxAttempts"],
    ...["raw", "signal", "onError", "onTrimmed", "onLeaseLost"],
];
const optionsByMethod = {
    "new Client": clientOptions,
    send: new Set(recordOptions),
    "tx.send": new Set(recordOptions),
    append: new Set(["idempotencyKey", ...recordOptions]),
    appendEach: new Set(["idempotencyKeyFrom", "key", "keyFrom", "partition", "missingKey", "unchecked"]),
    transaction: new Set(["idempotencyKey"]),
    read: new Set(["partition", "offset", ...readerOptions]),
    readTopic: new Set(["from", "cursor", "key", ...readerOptions]),
    work: new Set(workerOptions),
    transform: new Set(workerOptions),
    listTopics: new Set(["search"]),
    createTicket: new Set(["partition", "ttlMs"]),
    createDurableTicket: new Set(["ttlMs"]),
    erase: new Set(["cursor"]),
    listDeadLetters: new Set(["key"]),
    dismissAllDeadLetters: new Set(["key"]),
};
const writeMethods = new Set(["send", "tx.send", "append", "appendEach", "transaction"]);
/** A write that ignored one of these would store a record again when the program repeats it. */
const idempotencyOptions = ["idempotencyKey", "idempotencyKeyFrom"];
/** Any other call that ignored one of these would cover more records than the program has asked for. */
const selectionOptions = ["from", "cursor", "partition", "key", "where", "contains"];
/** Names that mean the same. They include those of Python's client, which says `start`, and has no units in its names. */
const synonyms = [["from", "offset", "start"], ["where", "filter"], ["leaseMs", "lease"], ["retryDelayMs", "retryDelay"], ["ttlMs", "ttl"]];
/** Maps each spelling that a program may use to the options that it may have meant, best first. */
const meanings = new Map();
for (const option of Object.values(optionsByMethod).flatMap((options) => [...options])) {
    const sameMeaning = synonyms.find((names) => names.includes(option)) ?? [option];
    for (const spelling of sameMeaning.flatMap(spellingsOf))
        meanings.set(spelling, sameMeaning);
}
/** Returns the options that a field may stand for. In a write, that includes any misspelling of an idempotency key. */
function meaningOf(method, name) {
    return meanings.get(name) ?? (writeMethods.has(method) && /idempot/i.test(name) ? idempotencyOptions : undefined);
}
/** Returns a name in camel case, lower case, snake case and kebab case. */
function spellingsOf(name) {
    const snakeCase = name.replace(/[A-Z]/g, "_$&").toLowerCase();
    return [name, name.toLowerCase(), snakeCase, snakeCase.replaceAll("_", "-")];
}
/** The kinds of objects that may be the value of an option, but are never an object of options. */
const valueKinds = new Set(["Array", "Map", "Set", "Date", "Promise", "AbortSignal", "Headers", "Uint8Array"]);
/**
 * Refuses or warns of options that a method would ignore. `options` may be falsy, as in `isKeyed && { key }`.
 *
 * `nextArgument` is the argument after the options. If that is an array, the method is a callback of Array.map or forEach, and
 * `options` is only an index.
 */
function checkOptions(method, options, nextArgument, context) {
    if (!options || Array.isArray(nextArgument))
        return;
    const accepted = optionsByMethod[method];
    if (!isObjectOfOptions(options)) {
        throw (0, errors_js_1.invalid)(`${method} takes an object of options, as in { ${[...accepted][0]}: … }, but has got a value of type ${(0, slips_js_1.kindOf)(options)}`);
    }
    for (const name in options) {
        if (!accepted.has(name))
            checkUnknownField(method, options, name, context);
    }
}
function isObjectOfOptions(value) {
    if (typeof value !== "object")
        return false;
    return value.constructor === Object || !valueKinds.has((0, slips_js_1.kindOf)(value)); // the first test is only a faster way for plain objects
}
/** Refuses or warns of a field that a method does not take, if it is a misplaced option. */
function checkUnknownField(method, options, name, context) {
    const meant = meaningOf(method, name);
    if (!meant || isUnset(options[name]) || isFieldOfStoredRecord(method, name))
        return;
    const hasOtherUses = method === "new Client" || !holdsOnlyMethodOptions(method, options);
    const advice = adviceFor(method, options, meant, hasOtherUses);
    if (!advice)
        return;
    if (hasOtherUses || context === "keyed transaction" || !wouldChangeResult(method, options, meant)) {
        (0, slips_js_1.warnOnce)(`${method} ignores the option ${name}; ${advice}`);
        return;
    }
    const refusal = `${method} has no option ${name}; ${advice}`;
    throw context === "transform" ? new errors_js_1.HandlerMistake(refusal) : (0, errors_js_1.invalid)(refusal);
}
/** Programs leave an option out with any of these, as in `headers.get(name)` or `isKeyed && key`. */
const isUnset = (value) => value === undefined || value === null || value === false || value === "";
/** A program may pass a record that it has read as the options of a write, as in `send(topic, value, record)`. */
const isFieldOfStoredRecord = (method, name) => (name === "offset" || name === "raw") && optionsByMethod[method].has("headers");
/**
 * Tells whether an object has nothing but the options of methods. Any other object, such as a record or the settings that a
 * program passes to both `new Client` and `work`, has several uses, so a method need not take all of it.
 */
function holdsOnlyMethodOptions(method, options) {
    for (const name in options) {
        if (!meaningOf(method, name) || clientOptions.has(name))
            return false;
    }
    return true;
}
/** Says how to correct an option that stands for one of `meant`. Returns undefined if the program may have it there on purpose. */
function adviceFor(method, options, meant, hasOtherUses) {
    const rightName = meant.find((option) => optionsByMethod[method].has(option));
    if (rightName)
        return options[rightName] === undefined ? `call it ${rightName}` : undefined;
    // An idempotency key is reported even in an object with other uses, because a repeated call would store duplicates.
    const isIgnoredKey = method !== "new Client" && meant.includes("idempotencyKey");
    if (hasOtherUses && !isIgnoredKey)
        return undefined;
    const methods = Object.entries(optionsByMethod).filter(([, accepted]) => meant.some((option) => accepted.has(option)));
    return `remove it, or use a method that takes it: ${methods.map(([name]) => name).join(", ")}`;
}
/** Tells whether ignoring an option that stands for one of `meant` would change which records are stored or read. */
function wouldChangeResult(method, options, meant) {
    if (!writeMethods.has(method))
        return meant.some((option) => selectionOptions.includes(option));
    const hasOwnKey = idempotencyOptions.some((option) => optionsByMethod[method].has(option) && !isUnset(options[option]));
    return !hasOwnKey && meant.some((option) => idempotencyOptions.includes(option));
}
/**
 * Returns a shallow copy of the named options, because a program may change or reuse its objects as soon as a call has
 * returned. Unlike a spread, it includes inherited ones, such as the methods of a class.
 */
function copyOptions(options, names) {
    return Object.fromEntries(names.map((name) => [name, options[name]]));
}
