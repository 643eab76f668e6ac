// Turns the options `where` and `contains`, which select the records of a read, into query parameters.
//
// A "place" is the part of a record that a condition looks at: its key, a header, or a field of its JSON value.
import { invalid } from "./errors.js";
import { refuseNonText } from "./slips.js";
/** Returns the query parameters of the conditions that are given, each with & in front. */
export function searchQuery({ where = [], contains }) {
    const query = new URLSearchParams(conditions(where).map((condition) => ["where", condition]));
    refuseNonText("contains", contains);
    if (contains !== undefined)
        query.set("contains", contains);
    return String(query) && `&${query}`;
}
/** Returns a deep copy. Invalid conditions are left for `searchQuery` to refuse. */
export function copyWhere(where = []) {
    if (Array.isArray(where))
        return [...where];
    if (typeof where !== "object" || where === null || Symbol.iterator in where)
        return where;
    return Object.fromEntries(Object.entries(where).map(([place, texts]) => [place, [texts].flat()]));
}
function conditions(where) {
    if (typeof where === "string" || Array.isArray(where))
        return [where].flat();
    // Object.entries finds nothing in a Map, so the read would return all records.
    if (Symbol.iterator in where)
        throw invalid("where must be a plain object, a string or an array of strings");
    return Object.entries(where).flatMap(([place, given]) => {
        const texts = [given].flat();
        // Without a text, the place would drop out of the query, and the read would return records of any kind.
        if (texts.length === 0 || texts.some((text) => typeof text !== "string")) {
            throw invalid(`where needs one or more strings for ${place}; write a number or a boolean as "17" or "true"`);
        }
        if (place.includes("="))
            throw invalid(`the place ${place} in where must not contain "="`);
        return texts.map((text) => `${place}=${text}`);
    });
}
