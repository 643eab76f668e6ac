"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.UnsentResults = void 0;
exports.checkReturned = checkReturned;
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
/** How many results a handler that takes the transaction may return before it gets a warning. */
const maxUnsentResults = 100;
/**
 * Warns of a transform that returns its results, and never sends any. A handler that takes the transaction may only be skipping
 * its first records, and return something by chance, as in `isOrder ? tx.send(…) : (customers[key] = value)`. Its warning
 * therefore waits for many such records, or for the end of the transform.
 */
class UnsentResults {
    #subject;
    #takesTransaction;
    #hasSent = false;
    #count = 0;
    constructor(subject, takesTransaction) {
        this.#subject = subject;
        this.#takesTransaction = takesTransaction;
    }
    noteCall(sentRecords, returned) {
        this.#hasSent ||= sentRecords > 0;
        if (this.#hasSent || !isResult(returned, this.#takesTransaction))
            return;
        this.#count++;
        if (!this.#takesTransaction || this.#count === maxUnsentResults)
            this.warnIfAny();
    }
    warnIfAny() {
        if (this.#hasSent || this.#count === 0)
            return;
        (0, slips_js_1.warnOnce)(`${this.#subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
    }
}
exports.UnsentResults = UnsentResults;
/** With the transaction at hand, a number or an instance of a class is more likely to come from `skipped++` or `seen.add(key)`. */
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
