// Marks the listed records that have an open dead letter. In a search, it shows the state of every record.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Finding } from "./push.js" */

import { get, path, query } from "./api.js";
import { h, keyed, replace, setText } from "./dom.js";
import { counted } from "./format.js";
import { hasScope, serverCan } from "./permissions.js";
import { describe } from "./story.js";
import { link } from "./view.js";

// The time (ms) until a mark is checked again, although the number of open letters is the same.
const keptFor = 30_000;
const keptWhileWaiting = 4000;
const checksAtOnce = 40; // in one load; a search can list hundreds of records
const checksInParallel = 4; // a browser opens six connections to a server
const longestNames = 24; // characters in a tag, which has to fit on a phone

/**
 * Returns a note that names the consumers with open letters, and keeps the marks in a list of records up to date.
 *
 * A mark comes from the record's story, not from the list of letters. The story needs only the scope consume, and it leaves out
 * a letter whose offset has come to mean another record, as in a copy of the topic. Outside a search, nothing is
 * requested while the server's findings name no open letter.
 *
 * A search calls checkNew for its new rows, because the next load can be 15 seconds away.
 * @param {string} topic
 * @param {HTMLElement} list has the rows of records.js
 * @returns {{
 *   element: HTMLElement, show: (findings: Finding[]) => void, checkNew: () => void,
 *   load: (signal: AbortSignal, searching: boolean) => Promise<void>,
 * }}
 */
export function letterMarks(topic, list) {
  /** @type {Finding[]} */
  let open = [];
  /** @type {WeakMap<HTMLElement, {counts: string, until: number}>} how long the mark of a row holds */
  const checked = new WeakMap();
  let firstChecks = Promise.resolve(); // each call of checkNew waits for those before it
  const allMarks = () => /** @type {HTMLElement[]} */ ([...list.querySelectorAll(".record-mark")]);
  const openCounts = () => open.map((f) => `${f.consumer} ${f.times}`).join();
  const lines = h("div", { class: "part" });
  const showLines = keyed(lines, (/** @type {Finding} */ { consumer }) => {
    const sentence = h("span");
    return {
      element: h("p", null, sentence, " ", link("Show dead letters", "consumers", topic, consumer)),
      update: (/** @type {Finding} */ now) => setText(sentence, now.sentence),
    };
  });
  const unmarked = h("p", { hidden: true }, "Without the inspect or admin scope, the dead letters of other callers' workers are not marked below.");
  const element = h("div", { class: "note wait small part", id: "records-letters", hidden: true }, lines, unmarked);

  /** Fills the mark of one record, and reports whether the topic has consumers. counts are the numbers of open letters. */
  async function check(/** @type {HTMLElement} */ mark, /** @type {string} */ counts, /** @type {boolean} */ searching, /** @type {AbortSignal} */ signal) {
    const { partition, offset } = mark.dataset;
    /** @type {components["schemas"]["Story"]} */
    const story = await get(path`/topics/${topic}/story` + query({ partition, offset, brief: true }), signal);
    const { consumers } = story;
    unmarked.hidden = open.every((f) => consumers.some((c) => c.name === f.consumer)) || await hasScope("inspect", topic);
    if (!searching) {
      replace(mark, consumers.some((c) => c.state === "dead-letter") && h("span", { class: "tag wait" }, "dead letter"));
    } else if (consumers.length > 0) {
      replace(mark, tags(story));
    } else {
      replace(mark, remark("no consumer to show")); // the token may not see all workers
    }
    const waits = searching && consumers.some((c) => c.state === "waiting" || c.state === "failing");
    checked.set(mark, { counts, until: performance.now() + (waits ? keptWhileWaiting : keptFor) });
    return consumers.length > 0;
  }

  /** Fills the mark of a row that a search has just found. If that fails, the next load tries again, and shows the error. */
  async function checkFirst(/** @type {HTMLElement} */ mark) {
    try {
      if (mark.isConnected) { // the search may have been replaced since
        await check(mark, openCounts(), true, AbortSignal.timeout(keptFor));
      }
    } catch {
      replace(mark, remark("could not check"));
      checked.set(mark, { counts: "", until: 0 });
    }
  }

  return {
    element,
    checkNew() {
      const added = allMarks().filter((mark) => !checked.has(mark));
      for (const mark of added) {
        replace(mark, remark("checking…"));
        checked.set(mark, { counts: openCounts(), until: Infinity });
      }
      firstChecks = firstChecks.then(() => inParallel(added, checkFirst));
    },
    show(findings) {
      open = findings.filter((f) => f.code === "dead-letters" && f.topic === topic && f.level !== "over");
      showLines(open, (/** @type {Finding} */ f) => f.consumer);
      element.hidden = open.length === 0;
    },
    async load(signal, searching) {
      const [counts, marks] = [openCounts(), allMarks()];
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
      if (first !== undefined && await check(first, counts, searching, signal)) {
        await inParallel(others.slice(0, checksAtOnce), (mark) => check(mark, counts, searching, signal));
      }
    },
  };
}

/**
 * @param {HTMLElement[]} marks
 * @param {(mark: HTMLElement) => Promise<unknown>} check
 * @returns {Promise<void>}
 */
async function inParallel(marks, check) {
  const queue = marks.values();
  await Promise.all(Array.from({ length: checksInParallel }, async () => {
    for (const mark of queue) {
      await check(mark);
    }
  }));
}

/** Returns the words that stand in a row instead of tags. */
const remark = (/** @type {string} */ text) => h("span", { class: "muted small" }, text);

/**
 * Returns a tag for each state that some of the consumers are in.
 * @param {components["schemas"]["Story"]} story
 * @returns {HTMLElement[]}
 */
function tags({ consumers, erased = false }) {
  const all = consumers.map((c) => (
    { name: c.name, ...(c.filtered && c.state === "waiting" ? { word: "will be filtered", tone: "" } : describe(c, erased)) }));
  return [...new Map(all.map((c) => [c.word, c.tone]))].map(([word, tone]) => {
    const names = all.filter((c) => c.word === word).map((c) => c.name);
    const who = names.join(", ").length <= longestNames ? names.join(", ") : counted(names.length, "consumer");
    return h("span", { class: `tag ${tone}`, title: names.join(", ") }, `${who}: ${word}`);
  });
}
