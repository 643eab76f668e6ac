// Shows the requests and responses of "Try it", with the fields that decide the outcome highlighted.

import { breakable, h } from "./dom.js";
import { counted } from "./format.js";
import { layOut } from "./values.js";

/** @typedef {{text: string, isHighlighted: boolean}} Line */

// These match only the names of top-level fields, so a record's value is never highlighted, whatever it contains.
const decisiveInRequest = /^ {2}"(epoch|baseSeq)":/;
const decisiveInResponse = /^ {2}"(duplicate|offset|baseOffset|code|expectedSeq|currentEpoch|originalOffset)":/;

// A browser takes minutes to lay out a line of a megabyte.
const maxLineLength = 400;
const maxLines = 60;

/**
 * Returns the lines of a POST request.
 * @param {string} path below the topic
 * @param {Record<string, string>} headers
 * @param {string} body
 * @returns {Line[]}
 */
export function requestLines(path, headers, body) {
  return [
    { text: `POST …/${path}`, isHighlighted: false },
    ...Object.entries(headers).map(([name, value]) => ({ text: `${name}: ${value}`, isHighlighted: name === "Idempotency-Key" })),
    { text: "", isHighlighted: false },
    ...bodyLines(body, decisiveInRequest),
  ];
}

/**
 * @param {string} body is indented if it is JSON
 * @param {RegExp} decisive matches the lines to highlight
 * @returns {Line[]}
 */
function bodyLines(body, decisive) {
  const all = (layOut(body)?.trim() ?? body).split("\n");
  const lines = all.slice(0, maxLines).map((text) => ({ text: shortenLine(text), isHighlighted: decisive.test(text) }));
  return all.length > maxLines ? [...lines, { text: `… (${counted(all.length - maxLines, "more line")})`, isHighlighted: false }] : lines;
}

/**
 * @param {string} text
 * @returns {string}
 */
function shortenLine(text) {
  return text.length > maxLineLength ? `${text.slice(0, maxLineLength)}… (${counted(text.length - maxLineLength, "more character")})` : text;
}

/**
 * @param {{ok: boolean, text: string}} response
 * @returns {"stored" | "duplicate" | "refused"}
 */
export function outcomeOf({ ok, text }) {
  if (!ok) {
    return "refused";
  }
  return text.includes('"duplicate":true') ? "duplicate" : "stored";
}

/**
 * Returns a card with a request and its response.
 * @param {string} name
 * @param {Line[]} request
 * @param {{ok: boolean, text: string}} response
 * @returns {HTMLElement}
 */
export function exchangeCard(name, request, response) {
  return h("li", { class: `panel answer${response.ok ? "" : " answer-refused"}` },
    h("h2", null, name, " ", h("span", { class: `tag ${response.ok ? "good" : "wait"}` }, outcomeOf(response))),
    message("Request", "sent", request),
    message("Response", "received", bodyLines(response.text, decisiveInResponse)));
}

/**
 * @param {string} title
 * @param {string} className
 * @param {Line[]} lines
 * @returns {HTMLElement}
 */
function message(title, className, lines) {
  return h("div", { class: "message" }, h("h3", null, title), h("pre", { class: `small ${className}` }, lines.map(lineElement)));
}

/**
 * Returns a line that keeps its indentation when it wraps.
 * @param {Line} line
 * @returns {HTMLElement}
 */
function lineElement({ text, isHighlighted }) {
  const content = text.trimStart();
  const indentation = text.slice(0, text.length - content.length);
  // A browser would wrap a time or an error code at one of its hyphens, although it fits on the next line.
  const words = content.split(/( +)/).map((word) => (/[-/]/.test(word) ? h("span", { class: "word" }, breakable(word)) : word));

  const element = h("span", null, indentation, isHighlighted ? h("mark", null, words) : words, "\n");
  element.style.setProperty("--indent", `${indentation.length}ch`);
  return element;
}
