// The panel with the records of a topic or partition: the newest ones, or those that its search box selects.

/** @import { Partition } from "./deletions.js" */
/** @import { Finding } from "./push.js" */
/** @typedef {{element: HTMLElement, dropDeleted: (signal: AbortSignal) => Promise<void>, close: () => void}} Part */

import { describeSearch, isTextOnly, parseSearch, quote } from "./conditions.js";
import { Deletions } from "./deletions.js";
import { h, replace } from "./dom.js";
import { exportLinks } from "./exports.js";
import { namedRecord } from "./lookup.js";
import { letterMarks } from "./marks.js";
import { matches } from "./matches.js";
import { newest } from "./records.js";

const typingPause = 400; // ms after the last key until a search begins

/**
 * Returns the panel. The text of its search is kept in the URL's fragment, as in #/topics/orders?q=anna, so that a
 * search can be reloaded and passed on. The view calls load regularly with the topic's id and partitions, and show with
 * the server's findings.
 * @param {string} topic
 * @param {string | undefined} partition undefined: the whole topic
 * @param {() => void} refresh loads the view again
 * @returns {{
 *   element: HTMLElement, load: (signal: AbortSignal, topicID: string, partitions: Partition[]) => Promise<void>,
 *   show: (findings: Finding[]) => void, close: () => void,
 * }}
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
  const understood = h("div", { class: "part", id: "search-understood", role: "status" });
  const marks = letterMarks(topic, results);
  const deletions = new Deletions(topic);
  let typing = 0;
  let searching = false;
  /** @type {Part | undefined} */
  let shown;
  /** @type {string | undefined} */
  let shownTopicID;

  function showRecords() {
    const { selection, mistake } = parseSearch(box.value.trim(), whole);
    if (mistake !== undefined) {
      showMistake(mistake);
      return null;
    }

    searching = selection !== null;
    shown?.close();
    shown = selection === null ? newest(topic, partition, deletions) : matches(topic, partition, selection, deletions, { onMatches, onMistake: showMistake });
    replace(understood, selection && [describeSearch(selection), !isTextOnly(selection) && textInstead()]);
    replace(results, shown.element);
    links?.select(selection);
    return selection;
  }

  // Shows only what is wrong with the search, whether the page or the server has found it.
  function showMistake(/** @type {string} */ mistake) {
    const { selection } = parseSearch(box.value.trim(), whole);
    const hasConditions = selection === null || !isTextOnly(selection);

    searching = false;
    shown?.close();
    shown = undefined;
    named.find(undefined);
    replace(understood, h("p", { class: "note wait small" }, `Nothing was searched. ${mistake}`), hasConditions && textInstead());
    replace(results);
    links?.select(undefined);
  }

  function onMatches(/** @type {boolean} */ isEmpty) {
    marks.checkNew();
    links?.setEmpty(isEmpty);
  }

  // A line from a log, such as msg=miss key=user:17, looks like a condition, and would find nothing without a word.
  function textInstead() {
    const quoted = quote(box.value.trim());
    const onclick = () => {
      box.value = quoted ?? "";
      box.focus();
      search();
    };
    return h("p", { class: "muted small", id: "search-as-text" }, "Your search was interpreted as a condition. To search for the literal text, put it in quotes. ",
      quoted !== undefined && h("button", { type: "button", class: "small-button", onclick }, "Search as text"));
  }

  function search() {
    clearTimeout(typing);
    const text = box.value.trim();
    // Assigning to location.hash would build the whole view again, and take the focus from the box.
    history.replaceState(history.state, "", location.hash.split("?")[0] + (text === "" ? "" : `?q=${encodeURIComponent(text)}`));
    const selection = showRecords();
    named.find(whole && selection !== null && isTextOnly(selection) ? selection.contains : undefined);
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
      hint(whole), marks.element, understood, named.element, results),
    show: marks.show,
    async load(signal, topicID, partitions) {
      deletions.update(partitions);
      const wasRecreated = shownTopicID !== undefined && topicID !== shownTopicID;
      shownTopicID = topicID;
      if (wasRecreated) {
        search();
      }
      await Promise.all([shown?.dropDeleted(signal), links?.load(signal), named.load(signal), marks.load(signal, searching)]);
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
    code("body:/type=invoice.*"), ". To start at a time: ", code("from=12:30"), ...(whole ? [] : [", or at an offset: ", code("from=17")]),
    ". You can combine conditions, and put free text before them. Anything in quotes is treated as literal text.");
}
