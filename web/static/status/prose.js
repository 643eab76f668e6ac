// Sets the server's sentences for reading: with local times, and with commands that can be copied.

import { root } from "./api.js";
import { copy, h, replace } from "./dom.js";
import { dateTime } from "./format.js";

// The server puts other people's text, such as an event id or a record key, in quotes, and escapes the quotes in it.
const quotation = /("(?:[^"\\]|\\.)*")/s;
const utcTime = /\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g;

/**
 * Returns a sentence with its UTC times in the zone of all other times on the page. It leaves quoted texts alone,
 * because no search would find an event id whose time has been rewritten.
 * @param {string} sentence
 * @returns {string}
 */
export function localTimes(sentence) {
  const local = (/** @type {string} */ time) => (Number.isNaN(Date.parse(time)) ? time : dateTime(time));
  return sentence.split(quotation).map((part, i) => (i % 2 === 0 ? part.replace(utcTime, local) : part)).join("");
}

/**
 * Returns the pattern of the commands and flags in a finding's advice. The advice is plain text, in which a command
 * ends where its arguments do. Those are the finding's topic and consumer.
 * @param {{topic?: string, consumer?: string}} finding
 * @returns {RegExp}
 */
function commandPattern({ topic = "", consumer = "" }) {
  const commands = "producers expire \\d+ --topic[ =][\\w.-]+|source show (?:-- )?[\\w.-]+|topic create (?:-- )?[\\w.-]+-retry\\b|(?:consumers|dead-letters|push|source|token|topic) [a-z]+|check|compact";
  const flags = "(?:(?: --to[ =][\\w.-]+)? --all| --scheduled| --scope [a-z]+| --dead-letter-topic TOPIC|(?: --[a-z]+ \\d+(?:/m)?)+)?";
  const names = `${topic} ${consumer}`.replace(/[^\w -]/g, "\\$&");
  const rest = consumer === "" ? flags : `(?:${flags} -- ${names}|(?: ${names})?${flags})`; // both forms of commandLine
  return new RegExp(`(\\boncelog (?:${commands})${rest}|(?<=[ (])--[a-z][a-z-]+(?: \\d+\\b)?)`);
}

/**
 * Returns a command line as the server writes it. A name that begins with a hyphen would be taken for a flag, so the
 * names then come last, after "--".
 * @param {string} subcommand
 * @param {string} flags may be empty
 * @param {...string} names of topics and consumers
 * @returns {string}
 */
export function commandLine(subcommand, flags, ...names) {
  const rest = names.some((name) => name.startsWith("-")) ? [flags, "--", ...names] : [...names, flags];
  return ["oncelog", subcommand, ...rest].filter(Boolean).join(" ");
}

const defaultURLs = ["http://127.0.0.1:8080", "http://localhost:8080"];

/**
 * Returns a command line with the flag --url, so that it reaches this server and not one at the default address. The
 * token commands work on the server's files, and have no such flag.
 * @param {string} line
 * @param {string} url of the server
 * @returns {string}
 */
export function withURL(line, url = location.origin + root) {
  if (defaultURLs.includes(url) || line.startsWith("oncelog token ")) {
    return line;
  }
  const word = /^[\w:/.@%-]+$/.test(url) ? url : `'${url.replaceAll("'", "'\\''")}'`;
  return line.replace(/(?= -- )|$/, () => ` --url ${word}`); // Nothing after "--" is a flag.
}

// The commands that run as they stand. The advice only names the others, such as oncelog push set.
const complete = new RegExp(`^oncelog (${[
  "token list", "token create --scope NAME", "(source show|topic create) NAME", "(push (pause|resume|show)|dead-letters list) NAME NAME", "push resend NAME NAME --all",
  "push update NAME NAME --(concurrency|rate) \\d+(/m)?", "consumers update NAME NAME --scheduled", "consumers seek NAME NAME --partition \\d+ --to \\d+",
  "dead-letters retry NAME NAME --to[ =]NAME --all", "producers expire \\d+ --topic[ =]NAME --partition \\d+",
].join("|").replaceAll("NAME", "\\S+")})$`);

/**
 * Returns a command as code. Only a complete command gets a button that copies it.
 * @param {string} named the command as the advice has it
 * @param {{topic?: string, consumer?: string}} finding
 * @returns {HTMLElement}
 */
function command(named, { topic = "", consumer }) {
  const text = named === "oncelog push resume" && consumer !== undefined ? commandLine("push resume", "", topic, consumer) : named;
  const namesFirst = text.replace(/^(oncelog \S+ \S+)(.*?) --( .*)/, "$1$3$2");
  const runnable = complete.test(namesFirst) ? withURL(text) : undefined;
  return h("span", { class: "inline-command" }, h("code", null, keepFlagsWhole(runnable ?? text)), runnable !== undefined && copy(runnable));
}

/**
 * Splits a command so that it cannot wrap inside a flag. A browser breaks lines after any hyphen, even in --all.
 * @param {string} text
 * @returns {(string | HTMLElement)[]}
 */
function keepFlagsWhole(text) {
  return text.split(/(?<= )(--[a-z-]*)/).map((part, i) => (i % 2 === 0 ? part : h("span", { class: "flag" }, part)));
}

/**
 * Cuts advice into prose and code, which alternate. Code is a command or a flag.
 * @param {string} advice
 * @param {{topic?: string, consumer?: string, quotedDetail?: string}} finding
 * @returns {string[]}
 */
export function splitAdvice(advice, finding) {
  // Quoted texts, and the answer that ends the advice, can come from a stranger, and must not become a command to copy.
  const answer = finding.quotedDetail ?? "";
  const own = advice.slice(0, advice.length - answer.length);
  const parts = [""];
  [...localTimes(own).split(quotation), answer].forEach((piece, i) => {
    const [prose, ...rest] = i % 2 === 0 ? piece.split(commandPattern(finding)) : [piece];
    parts.push(parts.pop() + prose, ...rest);
  });
  return parts;
}

/** @type {WeakMap<Element, string>} */
const shown = new WeakMap();

/**
 * Shows advice in an element. It leaves the element alone if the advice is the same, so that a button keeps its focus.
 * @param {Element} element
 * @param {string} advice
 * @param {{topic?: string, consumer?: string, quotedDetail?: string}} finding
 * @returns {void}
 */
export function setAdvice(element, advice, finding = {}) {
  if (shown.get(element) === advice) {
    return;
  }
  shown.set(element, advice);
  replace(element, splitAdvice(advice, finding).map((part, i) => {
    if (i % 2 === 0) {
      return part;
    }
    return part.startsWith("--") ? h("code", { class: "flag" }, part) : command(part, finding);
  }));
}
