"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkReturned = checkReturned;
exports.warnOfReturnedResult = warnOfReturnedResult;
// Checks what handlers and the functions of transactions return. The client refuses a generator. It treats any other value as a
// success, and ignores it. A returned error, or a list of promises, therefore suggests that the program is losing work.
const generators_js_1 = require("./generators.js");
const slips_js_1 = require("./slips.js");
/** A handler may return an array that grows with each record. Searching all of it each time would take quadratic time. */
const maxCheckedItems = 100;
const firstItems = (value) => (Array.isArray(value) ? value.slice(0, maxCheckedItems) : [value]);
/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
function checkReturned(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    (0, generators_js_1.refuseReturnedGenerator)(returned, subject);
    if (returned instanceof Error || (0, slips_js_1.kindOf)(returned) === "Error") {
        (0, slips_js_1.warnOnce)(`${subject} has returned an error, which counts as a success; throw it instead`);
    }
    else if (Array.isArray(returned) && firstItems(returned).some((item) => (0, slips_js_1.kindOf)(item) === "Promise")) {
        (0, slips_js_1.warnOnce)(`${subject} has returned a list of promises, which counts as a success before they end; return Promise.all of the list`);
    }
}
/** Warns if a transform's handler that takes no transaction has returned something that looks like a result. */
function warnOfReturnedResult(returned, subject) {
    if (!firstItems(returned).flatMap(firstItems).some(mayBeResult))
        return;
    (0, slips_js_1.warnOnce)(`${subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
}
const mayBeResult = (value) => value !== undefined && value !== null && typeof value !== "boolean" && !(value instanceof Error);
