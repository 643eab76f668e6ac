// The panel with the records of a topic or partition: the newest ones, or those that its search box selects.

/** @typedef {{contains?: string, where?: string, from?: string}} Selection parameters of a read */
/** @typedef {{element: HTMLElement, close: () => void}} Part */

import { get, Problem, path, query } from "./api.js";
import { h, replace } from "./dom.js";
import { exportLinks } from "./exports.js";
import { parseTime } from "./format.js";
import { matches } from "./matches.js";
import { newest } from "./records.js";
import { story } from "./story.js";

const typingPause = 400; // ms after the last key until a search begins

/**
 * Returns the panel. The text of its search is kept in the URL's fragment, as in #/topics/orders?q=anna, so that a
 * search can be reloaded and passed on. The view calls load regularly.
 * @param {string} topic
 * @param {string | undefined} partition undefined: the whole topic
 * @param {() => void} refresh loads the view again
 * @returns {Part & {load: (signal: AbortSignal) => Promise<void>}}
 */
export function recordPanel(topic, partition, refresh) {
  const whole = partition === undefined;
  /** @type {HTMLInputElement} */
  const box = h("input", {
    type: "search", id: "records-search", "aria-label": "Search the records", "aria-describedby": "records-hint", autocomplete: "off",
    autocapitalize: "off", spellcheck: "false", placeholder: whole ? "Event id, idempotency key or any text" : "Any text",
    oninput() {
      clearTimeout(typing);
      typing = window.setTimeout(search, typingPause);
    },
  });
  const links = whole ? exportLinks(topic) : null; // the server exports only whole topics
  const named = namedRecord(topic, (erased) => {
    refresh();
    if (erased) {
      showRecords();
    }
  });
  const results = h("div", { id: "search-results" });
  let typing = 0;
  /** @type {Part | undefined} */
  let shown;

  function showRecords() {
    const selection = select(box.value.trim(), whole);
    shown?.close();
    shown = selection === null ? newest(topic, partition) : matches(topic, partition, selection);
    replace(results, shown.element);
    links?.select(selection);
    return selection;
  }

  function search() {
    clearTimeout(typing);
    const text = box.value.trim();
    // Assigning to location.hash would build the whole view again, and take the focus from the box.
    history.replaceState(null, "", location.hash.split("?")[0] + (text === "" ? "" : `?q=${encodeURIComponent(text)}`));
    const selection = showRecords();
    named.find(whole ? selection?.contains : undefined);
  }

  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    search();
  };
  // In a fragment, a plus is not a space: somebody may have typed anna+shop@example.org there.
  box.value = new URLSearchParams(location.hash.replace(/^[^?]*/, "").replaceAll("+", "%2B")).get("q") ?? "";
  search();
  return {
    element: h("section", { class: "panel", "aria-label": "Records" },
      h("div", { class: "links panel-head" }, h("h2", null, "Records"), links?.element),
      h("form", { class: "search", role: "search", "aria-label": "Records", onsubmit }, box, h("button", null, "Search")),
      hint(whole), named.element, results),
    async load(signal) {
      await Promise.all([links?.load(signal), named.load(signal)]);
    },
    close() {
      clearTimeout(typing);
      shown?.close();
      named.find(undefined);
    },
  };
}

/**
 * @param {boolean} whole
 * @returns {HTMLElement}
 */
function hint(whole) {
  const code = (/** @type {string} */ text) => h("code", null, text);
  return h("p", { class: "muted small", id: "records-hint" }, "To match one field exactly: ", code("key=anna"), ", ", code("header:source=shop"), " or ",
    code("body:/type=invoice.*"), ". To start at a time: ", code("from=12:30"), ...(whole ? [] : [", or at an offset: ", code("from=17")]), ".");
}

/**
 * Returns what the text of a search selects; null if it is empty.
 * @param {string} text
 * @param {boolean} whole the search is in a whole topic, where an offset has no meaning
 * @returns {Selection | null}
 */
function select(text, whole) {
  if (/^(key|header:[^=]*|body:[^=]*)=/.test(text)) {
    return { where: text };
  }
  if (/^from=\d+[:-]/.test(text) || (!whole && /^from=\d[\d,]*$/.test(text))) {
    return { from: parseTime(text.slice("from=".length).replaceAll(",", "")) };
  }
  return text === "" ? null : { contains: text };
}

/**
 * Returns the story of the record that a text names as its event id or idempotency key. It is empty if there is none.
 * @param {string} topic
 * @param {(erased: boolean) => void} changed
 * @returns {{element: HTMLElement, find: (text: string | undefined) => void, load: (signal: AbortSignal) => Promise<void>}}
 */
function namedRecord(topic, changed) {
  const element = h("div", { class: "part", id: "event-found", "aria-live": "polite" });
  let abort = new AbortController();
  /** @type {ReturnType<typeof story> | null} */
  let told = null;

  async function tell(/** @type {string} */ text, /** @type {AbortSignal} */ signal) {
    for (const parameter of ["eventId", "idempotencyKey"]) {
      try {
        const { partition, offset } = await get(path`/topics/${topic}/story` + query({ [parameter]: text }), signal);
        const found = story(topic, { partition, offset }, h("code", null, text), changed);
        await found.load(signal);
        signal.throwIfAborted();
        told = found;
        replace(element, found.element);
        return;
      } catch (error) {
        // Most texts are no id. If the server has a real problem, the search of the records shows it.
        if (!(error instanceof Problem || signal.aborted)) {
          throw error;
        }
      }
    }
  }

  return {
    element,
    find(text) {
      abort.abort();
      abort = new AbortController();
      told = null;
      replace(element);
      if (text !== undefined) {
        tell(text, abort.signal);
      }
    },
    load: async (signal) => told?.load(signal),
  };
}
