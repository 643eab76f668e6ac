// Wraps the names of topics, producers and consumers between their words.

import { h, replace } from "./dom.js";

// Such a word may break anywhere, because it would otherwise push the other columns of its table off the screen.
const longWord = /[^-._: /]{21}/;

/**
 * Shows a name in an element, unless it is there already. A browser finds no place to wrap "shop.order_events/0",
 * and would break it in the middle of a word.
 * @param {Element} element
 * @param {string} name
 * @returns {void}
 */
export function setName(element, name) {
  if (element.textContent !== name) {
    replace(element, wrappableName(name));
  }
}

/**
 * Returns the nodes of a name that can wrap between its words.
 * @param {string} name
 * @returns {unknown[]}
 */
export function wrappableName(name) {
  return splitName(name).map((word, i) => [
    i > 0 && h("wbr"),
    longWord.test(word) ? h("span", { class: "long-word" }, word) : word,
  ]);
}

/**
 * Cuts a name into words. A separator stays with the word before it, and a slash with the partition number after it.
 * @param {string} name
 * @returns {string[]}
 */
export function splitName(name) {
  return name.split(/(?<=[^-._:][-._:]+)(?=[^-._:])|(?=\/)/);
}
