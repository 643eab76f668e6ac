// What handlers and the functions of transactions return. The client ignores it, so some values show that work is being lost.
import { refuseReturnedGenerator } from "./generators.js";
import { kindOf, warnOnce } from "./slips.js";
/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export function checkReturned(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    refuseReturnedGenerator(returned, subject);
    if (returned instanceof Error || kindOf(returned) === "Error") {
        warnOnce(`${subject} has returned an error, which counts as a success; throw it instead`);
    }
    else if (Array.isArray(returned) && returned.some((item) => kindOf(item) === "Promise")) {
        warnOnce(`${subject} has returned a list of promises, which counts as a success before they end; return Promise.all of the list`);
    }
}
/**
 * Warns if a function that has sent nothing returns what seems to be its result. One that takes the transaction may skip a
 * record on purpose, and return something by chance, as in `isValid && tx.send(…)` or `return skipped++`.
 */
export function warnOfUnsentResult(returned, subject, takesTransaction) {
    if (!isResult(returned, takesTransaction))
        return;
    warnOnce(`${subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
}
function isResult(returned, takesTransaction) {
    return [returned].flat(2).some((value) => {
        if (value === undefined || value === null || typeof value === "boolean" || value instanceof Error)
            return false;
        if (!takesTransaction)
            return true;
        const isPlainObject = kindOf(value) === "Object" && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? {}) === null;
        return isPlainObject || ArrayBuffer.isView(value) || (typeof value === "string" && value !== "");
    });
}
