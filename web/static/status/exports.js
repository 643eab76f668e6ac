// The links that download a topic's records.

/** @import { Selection } from "./conditions.js" */

import { call, path, query, root, token } from "./api.js";
import { h, setAttribute, setText } from "./dom.js";

const ticketLife = 3_600_000; // ms; a download ends when its ticket does
const renewAfter = ticketLife / 12;

/**
 * Returns the links to a topic's exports. A link cannot send the page's token, so with a token it has a ticket for its
 * path instead. load gets the tickets, and has to be called regularly to keep them fresh. select takes null for all
 * records, and undefined if the search has a mistake.
 * @param {string} topic
 * @returns {{element: HTMLElement, select: (selection: Selection | null | undefined) => void, load: (signal: AbortSignal) => Promise<void>}}
 */
export function exportLinks(topic) {
  const formats = ["csv", "ndjson"].map((format) => ({
    at: path`/topics/${topic}/export.${format}`, ticket: "",
    options: format === "csv" ? { escape: "spreadsheet" } : {}, // a file from this page is usually opened in a spreadsheet
    link: h("a", { download: `${topic}.${format}`, "data-export": format }, format.toUpperCase()),
  }));
  const what = h("span");
  const element = h("p", { class: "muted small", hidden: true }, what, formats[0].link, " or ", formats[1].link);
  /** @type {Selection | null | undefined} */
  let selected = null;
  let renewAt = 0;

  function show() {
    setText(what, `Export ${selected === null ? "all records" : "the matches"} as `);
    for (const { at, options, ticket, link } of formats) {
      setAttribute(link, "href", root + at + query({ ...selected, ...options, ticket }).replace(/\?$/, ""));
    }
    element.hidden = selected === undefined || (token() !== "" && formats.some((f) => f.ticket === ""));
  }

  return {
    element,
    select(selection) {
      selected = selection;
      show();
    },
    async load(signal) {
      if (token() === "" || Date.now() < renewAt) {
        return;
      }
      for (const format of formats) {
        format.ticket = (await call("POST", "/tickets", { path: format.at, ttlMs: ticketLife }, signal)).ticket;
      }
      renewAt = Date.now() + renewAfter;
      show();
    },
  };
}
