// Keeps the overview short when a whole fleet has the same problem.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */
/** @typedef {{findings: Finding[], delivery?: {unlistedFindings?: number}}} Status */

import { get } from "./api.js";
import { h, keyed, setText } from "./dom.js";
import { count, counted } from "./format.js";

const shownPerCode = 5;
const listedProducersPerCode = 64; // the server's limit
const recountAfter = 10_000; // ms

/**
 * Returns buttons that count the findings beyond the first few of each code, and show them. select returns the findings
 * to show, in their order.
 * @param {() => void} refresh
 * @returns {{element: HTMLElement, select(findings: Finding[]): Finding[]}}
 */
export function similarFindings(refresh) {
  /** @type {Set<string>} */
  const expanded = new Set();
  const element = h("p", { class: "links similar", hidden: true });
  const showButtons = keyed(element, (/** @type {[string, number]} */ [code]) => {
    const onclick = () => {
      if (!expanded.delete(code)) {
        expanded.add(code);
      }
      refresh();
    };
    const button = h("button", { type: "button", class: "small-button", onclick });
    return {
      element: button,
      update: (/** @type {[string, number]} */ [, total]) =>
        setText(button, `Show ${expanded.has(code) ? "fewer" : `${count(total - shownPerCode)} more`}: ${code}`),
    };
  });

  return {
    element,
    select(findings) {
      /** @type {Map<string, number>} */
      const totals = new Map();
      const shown = findings.filter(({ code }) => increment(totals, code) <= shownPerCode || expanded.has(code));

      const frequent = [...totals].filter(([, total]) => total > shownPerCode);
      showButtons(frequent, (/** @type {[string, number]} */ [code]) => code);
      element.hidden = frequent.length === 0;
      return shown;
    },
  };
}

/**
 * Returns whether the server may have more open findings about producers than it lists.
 * @param {Status} status
 * @returns {boolean}
 */
export function mayOmitProducers({ findings }) {
  const totals = new Map();
  return findings.some((f) => f.pid !== undefined && f.level !== "over" && increment(totals, f.code) >= listedProducersPerCode);
}

/**
 * Returns a note with the number of unlisted findings about producers. The status stream lacks that number, so the
 * note asks GET /findings.
 * @returns {{element: HTMLElement, show(status: Status): void}}
 */
export function unlistedProducersNote() {
  const element = h("p", { class: "muted small", hidden: true });
  let unlisted = 0;
  let validUntil = 0;

  async function recount(/** @type {Status} */ { delivery }) {
    /** @type {components["schemas"]["FindingList"]} */
    const { open, findings } = await get("/findings");
    const listed = findings.filter((f) => f.level !== "over" && f.code !== "token-expiry"); // as the server counts
    unlisted = open - listed.length - (delivery?.unlistedFindings ?? 0);
  }

  return {
    element,
    show(status) {
      const mayOmit = mayOmitProducers(status);
      if (mayOmit && performance.now() >= validUntil) {
        validUntil = performance.now() + recountAfter;
        recount(status).catch(() => {}); // the page already says when the server is not responding
      }

      element.hidden = !mayOmit || unlisted <= 0;
      setText(element, `Not listed: ${counted(unlisted, "older finding")} about producers.`);
    },
  };
}

/**
 * @param {Map<string, number>} totals
 * @param {string} code
 * @returns {number} the new total
 */
function increment(totals, code) {
  const total = (totals.get(code) ?? 0) + 1;
  totals.set(code, total);
  return total;
}
