// The links that download a topic's records.

/** @import { Selection } from "./conditions.js" */

import { call, path, query, root, token } from "./api.js";
import { h, setAttribute, setText } from "./dom.js";

const ticketLife = 3_600_000; // ms; a download ends when its ticket does
const renewAfter = ticketLife / 12;

/**
 * Returns the links to a topic's exports. A link cannot send the page's token, so with a token it has a ticket for its
 * path instead. load gets the tickets, and has to be called regularly to keep them fresh. select takes null for all
 * records, and undefined if the search has a mistake. setEmpty says whether the search has matched nothing.
 * @param {string} topic
 * @returns {{
 *   element: HTMLElement, select: (selection: Selection | null | undefined) => void, setEmpty: (isEmpty: boolean) => void,
 *   load: (signal: AbortSignal) => Promise<void>,
 * }}
 */
export function exportLinks(topic) {
  const exports = [
    { id: "csv", name: "CSV", format: "csv", options: {} },
    { id: "ndjson", name: "NDJSON", format: "ndjson", options: {} },
    { id: "spreadsheet", name: "CSV for spreadsheets", format: "csv", options: { escape: "spreadsheet" } },
  ].map(({ id, name, format, options }) => (
    { at: path`/topics/${topic}/export.${format}`, options, link: h("a", { download: `${topic}.${format}`, "data-export": id }, name) }));
  const [csv, ndjson, spreadsheet] = exports.map((e) => e.link);
  const what = h("span");
  const element = h("p", { class: "muted small export-matches", hidden: true }, what, csv, ", ", ndjson, " or ", spreadsheet,
    ", which shortens long values and escapes formulas. The plain CSV has text that could run as a formula, such as +49 or -5 degrees, in base64.");
  /** @type {Map<string, string>} by path */
  const tickets = new Map();
  /** @type {Selection | null | undefined} */
  let selected = null;
  let renewAt = 0;

  function show() {
    setText(what, `Export ${selected === null ? "all records" : "all matches"} as `);
    for (const { at, options, link } of exports) {
      setAttribute(link, "href", root + at + query({ ...selected, ...options, ticket: tickets.get(at) }).replace(/\?$/, ""));
    }
    element.hidden = selected === undefined || (token() !== "" && exports.some((e) => !tickets.has(e.at)));
  }

  return {
    element,
    select(selection) {
      selected = selection;
      setAttribute(element, "data-empty", false);
      show();
    },
    setEmpty(isEmpty) {
      setAttribute(element, "data-empty", isEmpty);
    },
    async load(signal) {
      if (token() === "" || Date.now() < renewAt) {
        return;
      }
      for (const at of new Set(exports.map((e) => e.at))) {
        tickets.set(at, (await call("POST", "/tickets", { path: at, ttlMs: ticketLife }, signal)).ticket);
      }
      renewAt = Date.now() + renewAfter;
      show();
    },
  };
}

/**
 * Returns a line with a link that downloads one record. An export selects records by their contents, so it cannot
 * select one that was found by its idempotency key.
 * @param {string} topic
 * @param {{partition: number, offset: number}} position
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
export async function recordLink(topic, { partition, offset }, signal) {
  const at = path`/topics/${topic}/partitions/${partition}/records`;
  const { ticket } = token() === "" ? { ticket: "" } : await call("POST", "/tickets", { path: at, ttlMs: ticketLife }, signal);
  const href = root + at + query({ offset, limit: 1, ticket });
  return h("p", { class: "muted small export-record" }, "Export this record as ",
    h("a", { href, download: `${topic}-${partition}-${offset}.json`, "data-export": "record" }, "JSON"));
}
