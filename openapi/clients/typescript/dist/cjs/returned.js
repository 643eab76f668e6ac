"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkReturned = checkReturned;
exports.warnOfUnsentResult = warnOfUnsentResult;
// What handlers and the functions of transactions return. The client ignores it, so some values show that work is being lost.
const generators_js_1 = require("./generators.js");
const slips_js_1 = require("./slips.js");
/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
function checkReturned(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    (0, generators_js_1.refuseReturnedGenerator)(returned, subject);
    if (returned instanceof Error || (0, slips_js_1.kindOf)(returned) === "Error") {
        (0, slips_js_1.warnOnce)(`${subject} has returned an error, which counts as a success; throw it instead`);
    }
    else if (Array.isArray(returned) && returned.some((item) => (0, slips_js_1.kindOf)(item) === "Promise")) {
        (0, slips_js_1.warnOnce)(`${subject} has returned a list of promises, which counts as a success before they end; return Promise.all of the list`);
    }
}
/**
 * Warns if a function that has sent nothing returns what seems to be its result. One that takes the transaction may skip a
 * record on purpose, and return something by chance, as in `isValid && tx.send(…)` or `return skipped++`.
 */
function warnOfUnsentResult(returned, subject, takesTransaction) {
    if (!isResult(returned, takesTransaction))
        return;
    (0, slips_js_1.warnOnce)(`${subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
}
function isResult(returned, takesTransaction) {
    return [returned].flat(2).some((value) => {
        if (value === undefined || value === null || typeof value === "boolean" || value instanceof Error)
            return false;
        if (!takesTransaction)
            return true;
        const isPlainObject = (0, slips_js_1.kindOf)(value) === "Object" && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? {}) === null;
        return isPlainObject || ArrayBuffer.isView(value) || (typeof value === "string" && value !== "");
    });
}
