// Marks the listed records that have an open dead letter.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Finding } from "./push.js" */

import { get, path, query } from "./api.js";
import { h, keyed, replace, setText } from "./dom.js";
import { isAdmin } from "./settings.js";
import { link } from "./view.js";

const keptFor = 30_000; // ms until a mark is checked again, although the number of open letters is the same
const checksAtOnce = 40; // a search can list hundreds of records

/**
 * Returns a note that names the consumers with open letters, and keeps the marks in a list of records up to date.
 *
 * A mark comes from the record's story, not from the list of letters. The story needs no scope admin, and it leaves out
 * a letter whose offset has come to mean another record, as in a copy of the topic. While the server's findings name no
 * open letter, nothing is requested.
 * @param {string} topic
 * @param {HTMLElement} list has the rows of records.js
 * @returns {{element: HTMLElement, show: (findings: Finding[]) => void, load: (signal: AbortSignal) => Promise<void>}}
 */
export function letterMarks(topic, list) {
  /** @type {Finding[]} */
  let open = [];
  /** @type {WeakMap<HTMLElement, {counts: string, at: number}>} when the mark of a row was checked */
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

  async function hasOpenLetter(/** @type {HTMLElement} */ mark, /** @type {AbortSignal} */ signal) {
    const { partition, offset } = mark.dataset;
    /** @type {components["schemas"]["Story"]} */
    const { consumers } = await get(path`/topics/${topic}/story` + query({ partition, offset }), signal);
    unmarked.hidden = open.every((f) => consumers.some((c) => c.name === f.consumer)) || await isAdmin(topic, signal);
    return consumers.some((c) => c.state === "dead-letter");
  }

  return {
    element,
    show(findings) {
      open = findings.filter((f) => f.code === "dead-letters" && f.topic === topic && f.level !== "over");
      showLines(open, (/** @type {Finding} */ f) => f.consumer);
      element.hidden = open.length === 0;
    },
    async load(signal) {
      const counts = open.map((f) => `${f.consumer} ${f.times}`).join();
      const age = (/** @type {HTMLElement} */ mark) => performance.now() - (checked.get(mark)?.at ?? -keptFor);
      const marks = /** @type {HTMLElement[]} */ ([...list.querySelectorAll(".record-mark")]);
      const due = marks.filter((mark) => checked.get(mark)?.counts !== counts || age(mark) >= keptFor).sort((a, b) => age(b) - age(a));
      for (const mark of counts === "" ? due : due.slice(0, checksAtOnce)) {
        const marked = counts !== "" && await hasOpenLetter(mark, signal);
        replace(mark, marked && h("span", { class: "tag wait" }, "dead letter"));
        checked.set(mark, { counts, at: performance.now() });
      }
    },
  };
}
