// A list with a line for each partition of a producer, of which there can be thousands.

import { h, keyed } from "./dom.js";
import { pager } from "./pager.js";
import { searchBox } from "./view.js";

const linesPerPage = 20;

/**
 * @param {{topic?: string, partition?: number}} at
 * @returns {string} a name such as "orders/0"
 */
export function partitionName(at) {
  return `${at.topic}/${at.partition}`;
}

/**
 * Returns a list that shows its items in the given order. A long one gets pages and a search box.
 * @template {{topic: string, partition: number}} Item
 * @param {string} name what the list shows, in one word
 * @param {(first: Item) => {element: HTMLElement, update(now: Item): void}} makeLine
 * @returns {{elements: HTMLElement[], show(items: Item[]): void}}
 */
export function partitionLines(name, makeLine) {
  /** @type {Item[]} */
  let all = [];
  const lines = h("ul", { class: `lines ${name}` });
  const showLines = keyed(lines, makeLine);
  const noMatch = h("p", { class: "muted small", hidden: true }, "Nothing matches.");
  const pages = pager(0, render, name);
  const search = searchBox(name, () => {
    pages.reset();
    render();
  });

  function render() {
    const text = search.value.trim().toLowerCase();
    const matching = all.filter((item) => partitionName(item).toLowerCase().includes(text));
    if (pages.index() > 0 && pages.cursor() >= matching.length) { // the list has shrunk
      pages.reset();
    }

    const end = pages.cursor() + linesPerPage;
    showLines(matching.slice(pages.cursor(), end), partitionName);
    pages.show(end < matching.length ? end : null);
    search.hidden &&= all.length <= linesPerPage && text === "";
    noMatch.hidden = matching.length > 0 || text === "";
  }

  return {
    elements: [search, lines, noMatch, pages.element],
    show(items) {
      all = items;
      render();
    },
  };
}
