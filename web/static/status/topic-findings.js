// The findings that concern one topic or partition, at the top of its page.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */

import { h, setText } from "./dom.js";
import { count } from "./format.js";
import { aboutServer, attention, findingList } from "./overview.js";
import { mayOmitProducers } from "./similar-findings.js";
import { panel } from "./view.js";

const shownAtFirst = 3; // more would push the topic itself off a phone's screen

/**
 * Returns a panel that is hidden while there is no such finding. Findings about a whole topic concern each partition.
 * @param {string} topic
 * @param {string | undefined} partition as the address has it; undefined for the whole topic
 * @param {() => void} refresh draws the page again
 * @returns {{element: HTMLElement, show(status: {findings: Finding[]}): void}}
 */
export function topicFindings(topic, partition, refresh) {
  let limit = shownAtFirst;
  const list = findingList(refresh);
  const more = h("button", { type: "button", class: "small-button", onclick: showAll });
  const incomplete = h("p", { class: "muted small" }, "The server lists only its newest findings about producers, so older ones may concern this topic too.");
  const element = panel("Findings", list.element, more, incomplete);
  element.hidden = true;

  function showAll() {
    limit = Infinity;
    refresh();
  }

  function concerns(/** @type {Finding} */ f) {
    return f.topic === topic && (partition === undefined || f.partition === undefined || f.partition === Number(partition));
  }

  return {
    element,
    show(status) {
      const own = status.findings.filter(concerns);
      // Refused records come before late ones, or a few slow consumers would hide a gap.
      const urgent = [...attention({ findings: own }), ...own.filter((f) => aboutServer(f) && f.level !== "over")];
      list.show([...new Set([...urgent, ...own])].slice(0, limit));

      more.hidden = own.length <= limit;
      setText(more, `Show all ${count(own.length)}`);
      incomplete.hidden = !mayOmitProducers(status);
      element.hidden = own.length === 0 && incomplete.hidden;
      element.classList.toggle("urgent", urgent.length > 0);
    },
  };
}
