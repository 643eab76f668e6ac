// Checks what handlers and the functions of transactions return. The client refuses a generator. It treats any other value as a
// success, and ignores it. A returned error, or a list of promises, therefore suggests that the program is losing work.
import { refuseReturnedGenerator } from "./generators.js";
import { kindOf, warnOnce } from "./slips.js";
/** A handler may return an array that grows with each record. Searching all of it each time would take quadratic time. */
const maxCheckedItems = 100;
const firstItems = (value) => (Array.isArray(value) ? value.slice(0, maxCheckedItems) : [value]);
/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export function checkReturned(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    refuseReturnedGenerator(returned, subject);
    if (returned instanceof Error || kindOf(returned) === "Error") {
        warnOnce(`${subject} has returned an error, which counts as a success; throw it instead`);
    }
    else if (Array.isArray(returned) && firstItems(returned).some((item) => kindOf(item) === "Promise")) {
        warnOnce(`${subject} has returned a list of promises, which counts as a success before they end; return Promise.all of the list`);
    }
}
/** Warns if a transform's handler that takes no transaction has returned something that looks like a result. */
export function warnOfReturnedResult(returned, subject) {
    if (!firstItems(returned).flatMap(firstItems).some(mayBeResult))
        return;
    warnOnce(`${subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
}
const mayBeResult = (value) => value !== undefined && value !== null && typeof value !== "boolean" && !(value instanceof Error);
