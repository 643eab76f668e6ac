"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.stringifySettings = stringifySettings;
exports.checkFilter = checkFilter;
// Encodes the settings of topics, sources and pushes as JSON. The server refuses a wrong setting, but never sees one that
// JSON.stringify has dropped. A push that loses its filter that way would post every record.
const errors_js_1 = require("./errors.js");
const slips_js_1 = require("./slips.js");
/** Like JSON.stringify, but it refuses what becomes {}, such as a Map, and NaN, which becomes null. */
function stringifySettings(settings) {
    return JSON.stringify(settings, (name, value) => {
        if (losesContent(value)) {
            throw (0, errors_js_1.invalid)(`the ${(0, slips_js_1.kindOf)(value)} in ${name || "place of the settings"} would be sent as {}; pass a plain object or an array`);
        }
        if (Number.isNaN(value))
            throw (0, errors_js_1.invalid)(`the setting ${name} is NaN; pass a number, or null for its default`);
        return value;
    });
}
/** Tells whether JSON.stringify would lose an object's content, because that is not in its fields, as with a Map. */
function losesContent(value) {
    if (typeof value !== "object" || value === null || ["Array", "String", "Number", "Boolean"].includes((0, slips_js_1.kindOf)(value)))
        return false;
    if ("toJSON" in value)
        return false;
    return Symbol.iterator in value || ((0, slips_js_1.kindOf)(value) !== "Object" && Object.keys(value).length === 0);
}
/**
 * Throws if JSON would lose a condition of a push's filter. In `updatePush` (`isChange`), an undefined condition only gets a
 * warning, because the caller may mean to leave that condition as it is.
 */
function checkFilter(filter, { isChange }) {
    if (typeof filter === "function" || losesContent(filter)) {
        throw (0, errors_js_1.invalid)(`filter must be a plain object, such as { "body:/type": ["invoice.*"] }, not a ${(0, slips_js_1.kindOf)(filter)}`);
    }
    for (const [place, texts] of Object.entries(filter ?? {})) {
        if (texts === undefined && isChange) {
            (0, slips_js_1.warnOnce)(`updatePush ignores ${place} in filter, because it is undefined; pass a list of strings, or null to remove the condition`);
            continue;
        }
        const hasMissingText = Array.isArray(texts) && texts.some((text) => text === undefined || text === null);
        const isLost = texts === undefined || typeof texts === "function" || losesContent(texts);
        if (isLost || hasMissingText)
            throw (0, errors_js_1.invalid)(`filter needs a list of one or more strings for ${place}`);
    }
}
