"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.kindOf = void 0;
exports.warnOnce = warnOnce;
exports.nameOf = nameOf;
exports.numberOption = numberOption;
exports.refuseNonText = refuseNonText;
// Guards against programming mistakes that no compiler catches in JavaScript. The client refuses a call that would give a wrong
// result. A mistake that may be harmless gets one warning.
const errors_js_1 = require("./errors.js");
const warnings = new Set();
/**
 * Prints a warning only once in a program, even if that creates a client for each request. The message is remembered before it is
 * printed, so a console.warn that sends records with the same mistake cannot loop.
 */
function warnOnce(message) {
    if (warnings.has(message))
        return;
    warnings.add(message);
    console.warn(`oncelog: ${message}`);
}
/**
 * Converts the name of a topic or another resource to the string that the server gets. `kind` says what is named, for the error.
 *
 * The client keeps its state by name. Without this conversion, it would keep separate sequence numbers for the topics 17 and "17",
 * and the server would mistake a record of one for a retry of the other.
 */
function nameOf(kind, name) {
    if (typeof name === "string")
        return name;
    if (name === undefined || name === null) {
        throw (0, errors_js_1.invalid)(`the name of a ${kind} is ${name}; check that its variable is set, or pass the text "${name}" if that is its name`);
    }
    return String(name);
}
/** Returns an option as a number, or `fallback` if it is missing or is not a number. With NaN, a worker could wait forever. */
function numberOption(option, given, fallback) {
    if (given === undefined)
        return fallback;
    if (!Number.isNaN(Number(given)))
        return Number(given);
    warnOnce(`${option} is ${given}, so the client uses ${fallback}; pass a number`);
    return fallback;
}
/** Refuses a value that a URL turns into another text, such as "null", "NaN", "1,2,3" or "[object Object]". */
function refuseNonText(option, given) {
    if (Number.isNaN(given))
        throw (0, errors_js_1.invalid)(`the option ${option} is NaN; pass a string or undefined`);
    const hasNoText = given === null || given?.toString === Uint8Array.prototype.toString || given?.toString === Object.prototype.toString;
    if (!hasNoText || Array.isArray(given))
        return;
    throw (0, errors_js_1.invalid)(`the option ${option} must be a string or undefined, not ${(0, exports.kindOf)(given)}`);
}
/** Returns the built-in class of a value, such as "Map". Unlike instanceof, it also works for values from Jest's other realm. */
const kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
exports.kindOf = kindOf;
