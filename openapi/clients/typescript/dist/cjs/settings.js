"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.stringifySettings = stringifySettings;
exports.checkFilter = checkFilter;
// The settings of topics, sources and pushes as JSON. The server refuses a wrong setting, but never sees one that
// JSON.stringify has dropped. A push that loses its filter that way would post every record.
const errors_js_1 = require("./errors.js");
const slips_js_1 = require("./slips.js");
/** Like JSON.stringify, but it throws for what would become {}, such as a Map, and warns of NaN, which becomes null. */
function stringifySettings(settings) {
    return JSON.stringify(settings, (name, value) => {
        if (isOpaque(value))
            throw (0, errors_js_1.invalid)(`${name || "the settings"} must be plain JSON, not a ${(0, slips_js_1.kindOf)(value)}; convert it first`);
        if (Number.isNaN(value))
            (0, slips_js_1.warnOnce)(`the setting ${name} is NaN, so it is sent as null, which stands for its default; pass a number`);
        return value;
    });
}
function isOpaque(value) {
    if (typeof value !== "object" || value === null || ["Array", "String", "Number", "Boolean"].includes((0, slips_js_1.kindOf)(value)))
        return false;
    return Symbol.iterator in value || ((0, slips_js_1.kindOf)(value) !== "Object" && Object.keys(value).length === 0);
}
/** Throws if JSON would lose a condition of a push's filter. In a change, an undefined place may be meant to stay as it is. */
function checkFilter(filter, { isChange }) {
    if (typeof filter === "function")
        throw (0, errors_js_1.invalid)('filter must be a plain object, such as { "body:/type": ["invoice.*"] }, not a function');
    for (const [place, texts] of Object.entries(filter ?? {})) {
        if (texts === undefined && isChange) {
            (0, slips_js_1.warnOnce)(`updatePush ignores ${place} in filter, because it is undefined; pass a list of strings, or null to remove the condition`);
            continue;
        }
        const hasMissingText = Array.isArray(texts) && texts.some((text) => text === undefined || text === null);
        if (texts === undefined || typeof texts === "function" || hasMissingText)
            throw (0, errors_js_1.invalid)(`filter needs a list of one or more strings for ${place}`);
    }
}
