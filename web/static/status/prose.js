// Sets the server's sentences for reading: with local times, and with commands that can be copied.

import { copy, h, replace } from "./dom.js";
import { dateTime } from "./format.js";

/**
 * Returns a sentence with its UTC times in the zone of all other times on the page.
 * @param {string} sentence
 * @returns {string}
 */
export function localTimes(sentence) {
  return sentence.replace(/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (time) => (Number.isNaN(Date.parse(time)) ? time : dateTime(time)));
}

/**
 * Returns the pattern of the commands and flags in a finding's advice. The advice is plain text, in which a command
 * ends where its arguments do. Those are the finding's topic and consumer.
 * @param {{topic?: string, consumer?: string}} finding
 * @returns {RegExp}
 */
function commandPattern({ topic = "", consumer = "" }) {
  const command = "source show [\\w.-]+|(?:consumers|dead-letters|push|source|token|topic) [a-z]+|check|compact";
  const names = `${topic} ${consumer}`.replace(/[^\w -]/g, "\\$&");
  return new RegExp(`(\\boncelog (?:${command})${consumer === "" ? "" : `(?: ${names})?`}(?: --all| --scope [a-z]+)?|(?<=[ (])--[a-z][a-z-]+)`);
}

/** @type {WeakMap<Element, string>} */
const shown = new WeakMap();

/**
 * Shows advice in an element. It leaves the element alone if the advice is the same, so that a button keeps its focus.
 * @param {Element} element
 * @param {string} advice
 * @param {{topic?: string, consumer?: string}} finding
 * @returns {void}
 */
export function setAdvice(element, advice, finding = {}) {
  if (shown.get(element) === advice) {
    return;
  }
  shown.set(element, advice);
  replace(element, localTimes(advice).split(commandPattern(finding)).map((part, i) => {
    if (i % 2 === 0) {
      return part;
    }
    return part.startsWith("--") ? h("code", { class: "flag" }, part) : h("span", { class: "inline-command" }, h("code", null, part), copy(part));
  }));
}
