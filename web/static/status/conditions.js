// The text of the search box: what it selects, and how to tell the user that.

/** @typedef {{contains?: string, key?: string, where: string[], from?: string}} Selection parameters of a read */

import { breakable, h } from "./dom.js";
import { dateTime, parseTime } from "./format.js";

// A condition begins with a place and a comparison. Comparisons other than = count too, or body:/amount>=5 would be
// taken for the place body:/amount> and find nothing. A JSON pointer may have spaces. Mail logs are full of texts such as
// from=<anna@example.com> and key <anna@example.com>, so an address is never a time, and its bracket no comparison.
const conditionStarts = new RegExp(`(?<=^|\\s)(?:${[
  /(?:key|header:\S*?|body:\S*?)\s*(?:[!~]?=|>|<(?![^\s<>]*>))/, /body:\/[^=]*=/, /from\s*=(?!\s*<|\s*\S*@)/, /from\s*(?:[!~<>]=|[<>])\s*\d(?!\S*@)/,
].map((start) => `(?=${start.source})`).join("|")})`, "g");
// Quotes count only around whole words, so that "type":"refund" is searched as it stands. Phones type curly ones.
const quotation = /(?<=^|[\s=])(?:"[^"]*"|'[^']*'|[“„][^“”]*[“”]|‘[^‘’]*’)(?=\s|$)/g;
const comparison = /^(.*?)(\s*)([!<>~]?=|[<>](?!.*=))(.*)$/s;

/**
 * Returns what a text selects: a text to find anywhere, followed by conditions. The selection is null if the text is
 * empty or has a mistake. Nothing in quotes begins a condition.
 * @param {string} text
 * @param {boolean} whole the search is in a whole topic, where an offset has no meaning
 * @returns {{selection: Selection | null, mistake?: string}}
 */
export function parseSearch(text, whole) {
  if (text === "") {
    return { selection: null };
  }
  const outsideQuotes = text.replace(quotation, (quoted) => '"'.repeat(quoted.length));
  const starts = [...outsideQuotes.matchAll(conditionStarts)].map((match) => match.index);
  const [leading, ...conditions] = [0, ...starts].map((start, i) => text.slice(start, starts[i]).trim());
  /** @type {Selection} */
  const selection = { contains: unquote(leading) || undefined, where: [] };
  const hasOneKey = conditions.filter((condition) => condition.startsWith("key")).length === 1;
  for (const condition of conditions) {
    const mistake = addCondition(selection, condition, whole, hasOneKey);
    if (mistake !== undefined) {
      return { selection: null, mistake };
    }
  }
  return { selection: selection.contains === undefined && conditions.length === 0 ? null : selection };
}

const unquote = (/** @type {string} */ text) => (text.match(quotation)?.[0] === text ? text.slice(1, -1) : text);

/**
 * Returns a text in quotes, so that nothing in it is a condition; undefined if it has every kind of quotes itself.
 * @param {string} text
 * @returns {string | undefined}
 */
export function quote(text) {
  return [`"${text}"`, `'${text}'`, `“${text}”`].find((quoted) => unquote(quoted) === text);
}

/**
 * @param {Selection} selection
 * @param {string} condition
 * @param {boolean} whole
 * @param {boolean} hasOneKey the search has exactly one condition on the key
 * @returns {string | undefined} what is wrong with the condition
 */
function addCondition(selection, condition, whole, hasOneKey) {
  const [, place, space, sign, rest] = comparison.exec(condition) ?? [];
  if (sign !== "=") {
    return `In ${condition}, the operator is not supported. Use =, and end the value with * to match a prefix.`;
  }
  const written = space === "" ? rest : rest.trimStart();
  const text = unquote(written);

  // In the parameter where, a last star always stands for any suffix. Only the parameter key can end with a literal one.
  // For other places, the closest match is by a prefix that includes the star, and describeSearch says so.
  const hasLiteralStar = text !== written && text.endsWith("*");
  if (hasLiteralStar && place === "key" && hasOneKey) {
    selection.key = text;
    return undefined;
  }
  if (place !== "from") {
    selection.where.push(`${place}=${text}${hasLiteralStar ? "*" : ""}`);
    return undefined;
  }

  if (selection.from !== undefined) {
    return "Use from= only once.";
  }
  const isOffset = !whole && /^\d[\d,]*$/.test(text);
  const from = isOffset ? text.replaceAll(",", "") : parseTime(text);
  selection.from = from;
  return from !== undefined ? undefined
    : `In ${condition}, enter a time such as 12:30 or 2026-01-02 12:30 (year, month, day)${whole ? ". To start at an offset, search on a partition's page" : ", or an offset"}.`;
}

/**
 * Returns whether a selection is a text without conditions, which may be an event id or an idempotency key.
 * @param {Selection} selection
 * @returns {boolean}
 */
export const isTextOnly = ({ key, where, from }) => key === undefined && where.length === 0 && from === undefined;

/**
 * Returns a sentence that says what a selection selects.
 * @param {Selection} selection
 * @returns {HTMLElement}
 */
export function describeSearch({ contains, key, where, from }) {
  const code = (/** @type {string} */ text) => h("code", null, breakable(text));
  /** @type {Map<string, unknown[]>} as on the server, the texts for one place are alternatives */
  const places = new Map();
  for (const condition of where) {
    const [place, text] = condition.split(/=(.*)/s);
    const wanted = text.endsWith("*") ? [" begins with ", code(text.slice(0, -1))] : text === "" ? " is empty" : [" is ", code(text)];
    const before = places.get(place);
    places.set(place, before === undefined ? [code(place), wanted] : [...before, " or", wanted]);
  }
  const clauses = [
    contains !== undefined && ["the text ", code(contains), " appears anywhere"],
    key !== undefined && [code("key"), " is ", code(key)],
    ...places.values(),
    from !== undefined && (/^\d+$/.test(from) ? `the offset is ${from} or higher` : `the arrival time is ${dateTime(from)} or later`),
  ].filter(Boolean);
  return h("p", { class: "small" }, "Records where ", clauses.map((clause, i) => [i > 0 && ", and ", clause]), ".");
}
