// Marks the listed records that have an open dead letter and, in a search, all that a consumer has not finished.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Finding } from "./push.js" */
/** @typedef {components["schemas"]["StoryConsumer"]} Reader */

import { get, path, query } from "./api.js";
import { h, keyed, replace, setText } from "./dom.js";
import { counted } from "./format.js";
import { isAdmin, serverCan } from "./settings.js";
import { word } from "./story.js";
import { link } from "./view.js";

// The time (ms) until a mark is checked again, although the number of open letters is the same.
const keptFor = 30_000;
const keptWhileWaiting = 4000;
const checksAtOnce = 40; // a search can list hundreds of records
const checksInParallel = 4; // a browser opens six connections to a server
const longestNames = 24; // characters in a tag, which has to fit on a phone

/**
 * Returns a note that names the consumers with open letters, and keeps the marks in a list of records up to date.
 *
 * A mark comes from the record's story, not from the list of letters. The story needs no scope admin, and it leaves out
 * a letter whose offset has come to mean another record, as in a copy of the topic. Outside a search, nothing is
 * requested while the server's findings name no open letter.
 * @param {string} topic
 * @param {HTMLElement} list has the rows of records.js
 * @returns {{element: HTMLElement, show: (findings: Finding[]) => void, load: (signal: AbortSignal, searching: boolean) => Promise<void>}}
 */
export function letterMarks(topic, list) {
  /** @type {Finding[]} */
  let open = [];
  /** @type {WeakMap<HTMLElement, {counts: string, until: number}>} how long the mark of a row holds */
  const checked = new WeakMap();
  const lines = h("div", { class: "part" });
  const showLines = keyed(lines, (/** @type {Finding} */ { consumer }) => {
    const sentence = h("span");
    return {
      element: h("p", null, sentence, " ", link("Show the letters", "consumers", topic, consumer)),
      update: (/** @type {Finding} */ now) => setText(sentence, now.sentence),
    };
  });
  const unmarked = h("p", { hidden: true }, "Without the scope admin, the letters of other callers' workers are not marked below.");
  const element = h("div", { class: "note wait small part", id: "records-letters", hidden: true }, lines, unmarked);

  /** Fills the mark of one record, and reports whether the topic has consumers. counts are the numbers of open letters. */
  async function check(/** @type {HTMLElement} */ mark, /** @type {string} */ counts, /** @type {boolean} */ searching, /** @type {AbortSignal} */ signal) {
    const { partition, offset } = mark.dataset;
    /** @type {components["schemas"]["Story"]} */
    const { consumers } = await get(path`/topics/${topic}/story` + query({ partition, offset }), signal);
    unmarked.hidden = open.every((f) => consumers.some((c) => c.name === f.consumer)) || await isAdmin(topic, signal);
    const hasLetter = consumers.some((c) => c.state === "dead-letter");
    replace(mark, searching ? tags(consumers.filter(isUnfinished)) : hasLetter && h("span", { class: "tag wait" }, "dead letter"));
    const waits = searching && consumers.some((c) => c.state === "waiting" || c.state === "failing");
    checked.set(mark, { counts, until: performance.now() + (waits ? keptWhileWaiting : keptFor) });
    return consumers.length > 0;
  }

  return {
    element,
    show(findings) {
      open = findings.filter((f) => f.code === "dead-letters" && f.topic === topic && f.level !== "over");
      showLines(open, (/** @type {Finding} */ f) => f.consumer);
      element.hidden = open.length === 0;
    },
    async load(signal, searching) {
      const counts = open.map((f) => `${f.consumer} ${f.times}`).join();
      const marks = /** @type {HTMLElement[]} */ ([...list.querySelectorAll(".record-mark")]);
      if (counts === "" && !(searching && await serverCan("consumers"))) {
        for (const mark of marks) {
          replace(mark);
          checked.delete(mark);
        }
        return;
      }
      const until = (/** @type {HTMLElement} */ mark) => checked.get(mark)?.until ?? 0;
      const due = marks.filter((mark) => checked.get(mark)?.counts !== counts || until(mark) <= performance.now());
      const [first, ...others] = due.sort((a, b) => until(a) - until(b));
      if (first === undefined || !await check(first, counts, searching, signal)) {
        return;
      }
      // In a search, a row without a mark reads as finished.
      for (const mark of others.slice(checksAtOnce).filter((later) => searching && !checked.has(later))) {
        replace(mark, h("span", { class: "muted small" }, "not checked yet"));
      }
      const queue = others.slice(0, checksAtOnce).values();
      await Promise.all(Array.from({ length: checksInParallel }, async () => {
        for (const mark of queue) {
          await check(mark, counts, searching, signal);
        }
      }));
    },
  };
}

/**
 * @param {Reader} reader
 * @returns {boolean} whether the consumer wants the record, and has not processed it
 */
function isUnfinished({ state, outcome, filtered }) {
  return state === "dead-letter" || (!filtered && (state === "waiting" || state === "failing" || outcome === "skipped"));
}

/**
 * Returns a tag for each state that some of the consumers are in.
 * @param {Reader[]} consumers
 * @returns {HTMLElement[]}
 */
function tags(consumers) {
  return [...new Set(consumers.map(word))].map((state) => {
    const names = consumers.filter((c) => word(c) === state).map((c) => c.name);
    const who = names.join(", ").length <= longestNames ? names.join(", ") : counted(names.length, "consumer");
    return h("span", { class: state === "waiting" ? "tag" : "tag wait", title: names.join(", ") }, `${who}: ${state}`);
  });
}
