"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkReturned = checkReturned;
exports.lacksTransaction = lacksTransaction;
exports.refuseReturnedResult = refuseReturnedResult;
// Checks what handlers and the functions of transactions return. A generator is refused, an error counts as thrown, and a list of
// promises is awaited. Any other value is ignored, unless a transform's handler cannot have sent it.
const errors_js_1 = require("./errors.js");
const generators_js_1 = require("./generators.js");
const slips_js_1 = require("./slips.js");
/** A handler may return an array that grows with each record. Searching all of it each time would take quadratic time. */
const maxCheckedItems = 100;
const firstItems = (value) => (Array.isArray(value) ? value.slice(0, maxCheckedItems) : [value]);
/** Tells whether `await` would wait for a value. The queries of Prisma and Knex are no promises, and run only when they are awaited. */
const isPromiseLike = (value) => typeof value?.then === "function";
/**
 * Throws an error that a function has returned. If it has returned a list of promises, this returns one promise for all of them, which
 * the caller must await. `subject` names the function.
 */
function checkReturned(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    (0, generators_js_1.refuseReturnedGenerator)(returned, subject);
    if (returned instanceof Error || (0, slips_js_1.kindOf)(returned) === "Error")
        throw returned;
    const hasPromises = Array.isArray(returned) && firstItems(returned).some(isPromiseLike);
    return hasPromises ? Promise.all(returned) : undefined;
}
/** Matches the source of a function whose first parameter, a name or a destructured object, is followed by another. */
const secondParameter = /^[^(=]*\(\s*([\w$]+|\{([^{}]|\{[^{}]*\})*\})\s*,\s*[^\s)]/;
const commentsAndStrings = /\/\*[\s\S]*?\*\/|\/\/.*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'/g;
/** Matches the variable `arguments`, but no property of that name. */
const argumentsVariable = /(?:\.\.\.|[^.\w$])arguments\b(?!\s*:)/;
/** Tells whether a handler takes only the record. Its `length` alone would not do, because that omits rest and optional parameters. */
function lacksTransaction(handler) {
    const source = Function.prototype.toString.call(handler).replace(commentsAndStrings, "");
    return handler.length === 1 && !secondParameter.test(source) && !argumentsVariable.test(source);
}
/** Throws if a transform's handler that takes no transaction has returned something that looks like a result. */
function refuseReturnedResult(returned, subject) {
    if (!firstItems(returned).flatMap(firstItems).some(mayBeResult))
        return;
    throw new errors_js_1.HandlerMistake(`${subject} has returned a value, which would not be stored; write (record, tx) => tx.send(topic, value) instead`);
}
const mayBeResult = (value) => value !== undefined && value !== null && typeof value !== "boolean" && !(value instanceof Error);
