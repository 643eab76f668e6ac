// The settings of topics, sources and pushes as JSON. The server refuses a wrong setting, but never sees one that
// JSON.stringify has dropped. A push that loses its filter that way would post every record.
import { invalid } from "./errors.js";
import { kindOf, warnOnce } from "./slips.js";

/** Like JSON.stringify, but it throws for what would become {}, such as a Map, and warns of NaN, which becomes null. */
export function stringifySettings(settings: object): string {
  return JSON.stringify(settings, (name, value: unknown) => {
    if (isOpaque(value)) throw invalid(`${name || "the settings"} must be plain JSON, not a ${kindOf(value)}; convert it first`);
    if (Number.isNaN(value)) warnOnce(`the setting ${name} is NaN, so it is sent as null, which stands for its default; pass a number`);
    return value;
  });
}

function isOpaque(value: unknown): boolean {
  if (typeof value !== "object" || value === null || ["Array", "String", "Number", "Boolean"].includes(kindOf(value))) return false;
  return Symbol.iterator in value || (kindOf(value) !== "Object" && Object.keys(value).length === 0);
}

/** Throws if JSON would lose a condition of a push's filter. In a change, an undefined place may be meant to stay as it is. */
export function checkFilter(filter: unknown, { isChange }: { isChange: boolean }): void {
  if (typeof filter === "function") throw invalid('filter must be a plain object, such as { "body:/type": ["invoice.*"] }, not a function');

  for (const [place, texts] of Object.entries(filter ?? {})) {
    if (texts === undefined && isChange) {
      warnOnce(`updatePush ignores ${place} in filter, because it is undefined; pass a list of strings, or null to remove the condition`);
      continue;
    }

    const hasMissingText = Array.isArray(texts) && texts.some((text) => text === undefined || text === null);
    if (texts === undefined || typeof texts === "function" || hasMissingText) throw invalid(`filter needs a list of one or more strings for ${place}`);
  }
}
