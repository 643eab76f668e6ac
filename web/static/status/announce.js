// Messages for screen readers. Text that changes often, such as a count, must stay outside live regions, because a
// screen reader would read every change aloud.

import { setText } from "./dom.js";

const keptForMs = 5000; // An old message is removed, so that nobody comes across it when it is no longer true.
let timer = 0;

/**
 * Has a screen reader say a text once.
 * @param {string} text
 * @returns {void}
 */
export function announce(text) {
  const region = document.getElementById("announcement");
  setText(region, text);
  clearTimeout(timer);
  timer = window.setTimeout(() => setText(region, ""), keptForMs);
}
