// Checks and copies the options that programs pass to the client's methods.
//
// In JavaScript, a method would silently ignore an option that is misspelled or belongs to another method. `checkOptions` warns of
// those. It does not warn of names that resemble no option, because a program may keep its own fields in the same object.
import { kindOf, warnOnce } from "./slips.js";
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
    appendEach: new Set(["idempotencyKeyFrom", "key", "keyFrom", "partition", "missingKey"]),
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
/**
 * Maps each spelling that a program may use to the options that it may have meant, best first. The synonyms include the names of
 * Python's client, which says `start`, and has no units in its names.
 */
const meanings = new Map();
const synonyms = [["from", "offset", "start"], ["where", "filter"], ["leaseMs", "lease"], ["retryDelayMs", "retryDelay"], ["ttlMs", "ttl"]];
for (const option of Object.values(optionsByMethod).flatMap((options) => [...options])) {
    const group = synonyms.find((names) => names.includes(option)) ?? [option];
    for (const name of group) {
        const snakeCase = name.replace(/[A-Z]/g, "_$&").toLowerCase();
        for (const spelling of [name, name.toLowerCase(), snakeCase, snakeCase.replaceAll("_", "-")])
            meanings.set(spelling, group);
    }
}
/** The kinds of objects that may be the value of an option, but are never an object of options. */
const valueKinds = new Set(["Array", "Map", "Set", "Date", "Promise", "AbortSignal", "Headers", "Uint8Array"]);
/**
 * Warns of options that a method would ignore. `options` may be falsy, as in `isKeyed && { key }`.
 *
 * `next` is the argument after the options. If that is an array, the method is a callback of Array.map or forEach, and `options`
 * is only an index.
 */
export function checkOptions(method, options, next) {
    if (!options || Array.isArray(next))
        return;
    const accepted = optionsByMethod[method];
    if (typeof options !== "object" || (options.constructor !== Object && valueKinds.has(kindOf(options)))) {
        warnOnce(`${method} ignores the ${kindOf(options)} that it has got in place of its options; pass an object, as in { ${[...accepted][0]}: … }`);
        return;
    }
    const given = options;
    for (const name in given) {
        const meant = accepted.has(name) ? undefined : meanings.get(name);
        if (!meant || isUnset(given[name]))
            continue;
        const isFieldOfStoredRecord = (name === "offset" || name === "raw") && accepted.has("headers"); // as in send(topic, value, record)
        if (isFieldOfStoredRecord)
            continue;
        // If this method takes the option under another name, suggest that name. Otherwise, point to the methods that take it. An
        // ignored idempotency key is reported even in an object with other uses, because a repeated call would store duplicates.
        const right = meant.find((option) => accepted.has(option));
        if (right) {
            if (given[right] === undefined)
                warnOnce(`${method} ignores the option ${name}; call it ${right}`);
        }
        else if (method !== "new Client" && (holdsOnlyMethodOptions(given) || meant.includes("idempotencyKey"))) {
            warnOnce(`${method} ignores the option ${name}; ${adviseOtherMethods(meant)}`);
        }
    }
}
/** Programs leave an option out with any of these, as in `headers.get(name)` or `isKeyed && key`. */
const isUnset = (value) => value === undefined || value === null || value === false || value === "";
/**
 * Tells whether an object has nothing but the options of methods. Any other object, such as a record or the settings that a
 * program passes to both `new Client` and `work`, has several uses, so a method need not take all of it.
 */
const holdsOnlyMethodOptions = (given) => Object.keys(given).every((name) => meanings.has(name) && !clientOptions.has(name));
function adviseOtherMethods(options) {
    const methods = Object.entries(optionsByMethod).filter(([, accepted]) => options.some((option) => accepted.has(option)));
    return `remove it, or use a method that takes it: ${methods.map(([method]) => method).join(", ")}`;
}
/**
 * Returns a shallow copy of the named options, because a program may change or reuse its objects as soon as a call has
 * returned. Unlike a spread, it includes inherited ones, such as the methods of a class.
 */
export function copyOptions(options, names) {
    return Object.fromEntries(names.map((name) => [name, options[name]]));
}
