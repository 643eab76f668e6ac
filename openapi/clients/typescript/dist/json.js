// Parses and writes JSON without losing data. JSON.parse rounds large integers, and JSON.stringify silently drops content, such as
// the entries of a Map. The functions here keep every digit, and throw instead of dropping such content.
import { invalid } from "./errors.js";
/**
 * Returns a unique name. It ends in the time, because programs that are restored from one snapshot may draw the same random
 * numbers.
 */
export function randomName() {
    const bytes = globalThis.crypto?.getRandomValues(new Uint8Array(16)) ?? Uint8Array.from({ length: 16 }, () => Math.random() * 256);
    const time = Date.now() * 1000 + (Math.floor(performance.now() * 1000) % 1000);
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("") + time.toString(16);
}
let mark;
/** Large integers pass through JSON's own functions as strings with this prefix, which no data can have by chance. */
function integerMark() {
    mark ??= randomName();
    return mark;
}
/** Like JSON.parse, but an integer beyond Number.MAX_SAFE_INTEGER becomes a bigint. */
export function parse(text) {
    const parsed = JSON.parse(text);
    // An unsafe integer has at least 16 digits, so most texts need no second pass.
    if (!/(?:^|[\s:,[-])\d{16}/.test(text))
        return parsed;
    // Turn each unsafe integer outside of a string into a string with the prefix. Then parse again, and convert those to bigints.
    const prefix = integerMark();
    const token = /"|-?\d[\d.eE+-]*/g;
    let marked = "";
    let copied = 0;
    for (let match = token.exec(text); match; match = token.exec(text)) {
        const [found] = match;
        if (found === '"')
            token.lastIndex = endOfString(text, token.lastIndex);
        else if (/^-?\d{16,}$/.test(found) && !Number.isSafeInteger(Number(found))) {
            marked += `${text.slice(copied, match.index)}"${prefix}${found}"`;
            copied = token.lastIndex;
        }
    }
    if (!marked)
        return parsed;
    const revive = (_, value) => typeof value === "string" && value.startsWith(prefix) ? BigInt(value.slice(prefix.length)) : value;
    return JSON.parse(marked + text.slice(copied), revive);
}
/** Returns the index after the quotation mark that ends a string in valid JSON. */
function endOfString(text, from) {
    let i = from;
    while (text[i] !== '"')
        i += text[i] === "\\" ? 2 : 1;
    return i + 1;
}
/** Returns a deep copy of what `parse` has returned. structuredClone is many times slower. */
export function copyParsed(value) {
    if (typeof value !== "object" || value === null)
        return value;
    if (Array.isArray(value))
        return value.map(copyParsed);
    const copy = { ...value }; // unlike an assignment, this keeps a field named __proto__
    for (const name in copy) {
        const field = copy[name];
        if (typeof field === "object" && Object.hasOwn(copy, name))
            copy[name] = copyParsed(field);
    }
    return copy;
}
/** Like JSON.stringify, but it writes every digit of an integer, and throws where content would be lost. */
export function stringify(value) {
    if (isPlain(value, 0))
        return JSON.stringify(value); // JSON.stringify is several times as fast without a replacer
    let prefix = "";
    function check(name, part) {
        if (typeof part === "bigint" || (typeof part === "number" && isLargeInteger(part))) {
            prefix = integerMark();
            return `${prefix}${BigInt(part)}`;
        }
        const lost = lostAs(part, this, name);
        if (lost)
            throw invalid(`${lost} cannot be JSON${name && ` (at ${JSON.stringify(name)})`}; convert it first`);
        return part;
    }
    let text;
    try {
        text = JSON.stringify(value, check);
    }
    catch (error) {
        throw error instanceof Error && !("code" in error) ? invalid(`the value cannot be JSON: ${error.message}`) : error;
    }
    if (text === undefined)
        throw invalid(`${typeof value} cannot be JSON`);
    return prefix ? text.replace(new RegExp(`"${prefix}(-?\\d+)"`, "g"), "$1") : text;
}
/** `isPlain` gives up at this depth, because the value may contain a cycle. */
const plainDepth = 32;
/** Tells whether a value has only parts that JSON.stringify surely writes as they are. */
function isPlain(value, depth) {
    if (typeof value === "string" || typeof value === "boolean" || value === null)
        return true;
    if (typeof value === "number")
        return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
    if (typeof value !== "object" || depth === plainDepth || "toJSON" in value)
        return false;
    if (Array.isArray(value))
        return value.every((part) => isPlain(part, depth + 1));
    if (Object.getPrototypeOf(value) !== Object.prototype || Symbol.toStringTag in value)
        return false;
    for (const name in value) {
        const part = value[name];
        if (part !== undefined && !isPlain(part, depth + 1))
            return false;
    }
    return true;
}
/**
 * Recognises an integer that JSON.stringify would round to 17 digits and pad with zeros. From 1e21 on, it writes an exponent
 * instead.
 */
const isLargeInteger = (n) => Math.abs(n) > Number.MAX_SAFE_INTEGER && Math.abs(n) < 1e21;
/**
 * Returns a description for an error message, such as "Map" or "NaN", if JSON.stringify would turn `part` into null, {} or an
 * object of indexes. Otherwise it returns undefined. `part` is `parent[name]`, after its `toJSON` has been applied.
 */
function lostAs(part, parent, name) {
    if (typeof part === "number")
        return Number.isFinite(part) ? undefined : String(part);
    if (typeof part === "function" || typeof part === "symbol")
        return Array.isArray(parent) ? `a ${typeof part}` : undefined;
    if (part === null)
        return parent[name] instanceof Date ? "an invalid Date" : undefined;
    if (typeof part !== "object")
        return undefined;
    const kind = Object.prototype.toString.call(part).slice(8, -1);
    if (kind === "Number")
        return lostAs(Number(part), parent, name);
    if (["Object", "Array", "String", "Boolean"].includes(kind))
        return undefined;
    const opaque = Symbol.iterator in part || part instanceof Error || Object.keys(part).length === 0;
    return opaque || part instanceof Blob ? kind : undefined;
}
