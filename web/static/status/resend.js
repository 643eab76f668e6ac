// Sending a record again, and the words for what a push's target has answered.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["PushAttempt"]} Attempt */
/** @typedef {components["schemas"]["ResendResponse"]} Resent */
/** @typedef {{partition: number, offset: number}} Position */

import { call, path } from "./api.js";
import { h } from "./dom.js";
import { count, position } from "./format.js";

/**
 * Returns the status of the target's answer, or why there was none.
 * @param {Attempt} attempt
 * @returns {string}
 */
export const outcome = (attempt) => [attempt.status, attempt.error].filter((part) => part !== null).join(": ");

/**
 * Returns whether the target has accepted the record.
 * @param {Attempt} attempt
 * @returns {boolean}
 */
export const accepted = ({ status }) => status !== null && status >= 200 && status < 300;

/**
 * Makes one attempt to deliver a record.
 * @param {string} topic
 * @param {string} consumer
 * @param {Position} position
 * @param {{ifOpen: boolean}} options with ifOpen, the server sends nothing if the record's dead letter has been closed
 * @returns {Promise<Resent>}
 */
export function resend(topic, consumer, { partition, offset }, { ifOpen }) {
  return call("POST", path`/topics/${topic}/consumers/${consumer}/push/resend`, { partition, offset, ifOpen: ifOpen || undefined });
}

/**
 * Returns how many resends may be under way. Over HTTP/1.1 a browser has six connections, and the page's events need one.
 * @returns {number}
 */
function mostAtOnce() {
  const [page] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  return ["h2", "h3"].includes(page?.nextHopProtocol ?? "") ? 32 : 5;
}

/**
 * Calls send for the letters of one page: for several of the server's queues at once, and in order within each. After a
 * stop or an error no more begin, and it waits for those under way.
 * @template {{resendQueue?: number}} Letter
 * @param {Letter[]} letters
 * @param {(letter: Letter) => Promise<void>} send
 * @param {() => boolean} stopped
 * @returns {Promise<void>}
 */
export async function inQueues(letters, send, stopped) {
  /** @type {unknown[]} */
  const errors = [];
  const senders = mostAtOnce();
  const waiting = [...letters];
  const busy = new Set(); // the queues that have a letter under way
  const next = () => (stopped() || errors.length > 0 ? -1 : waiting.findIndex((letter) => !busy.has(letter.resendQueue)));
  await Promise.all(Array.from({ length: senders }, async () => {
    for (let i = next(); i >= 0; i = next()) {
      const [letter] = waiting.splice(i, 1);
      busy.add(letter.resendQueue);
      await send(letter).catch((error) => errors.push(error));
      busy.delete(letter.resendQueue);
    }
  }));
  if (errors.length > 0) {
    throw errors[0];
  }
}

const notSent = {
  gone: "its record has been deleted",
  filtered: "the push's filter excludes it",
  waiting: "the push has not reached it yet, and will send it when it does",
};

/**
 * Returns what to call a record at the start of a sentence.
 * @param {Position & {name?: string}} record name is its event id or key, or else its position
 * @returns {(string | HTMLElement | false)[]}
 */
export function recordSubject(record) {
  const { partition, offset, name = position(record) } = record;
  return [`Offset ${count(offset)} of partition ${partition}`, name !== position(record) && h("span", { translate: "no" }, ` (${name})`)];
}

/**
 * Removes from the notes in an element what may come from an erased record: its name, and the target's answer.
 * @param {HTMLElement} element
 * @returns {void}
 */
export function removeQuotes(element) {
  for (const quote of element.querySelectorAll(".note [translate=no]")) {
    quote.remove();
  }
}

/**
 * Returns a note that says what came of a resend.
 * @param {Position & {name?: string}} record
 * @param {Resent} resent
 * @param {{isDeadLetter: boolean}} options any other record may never have failed before
 * @returns {HTMLElement}
 */
export function resendNote(record, { result, attempt, reason, closed }, { isDeadLetter }) {
  const subject = recordSubject(record);
  if (result !== "accepted" && result !== "failed") {
    return h("p", { class: "note wait" }, subject, ` was not sent: ${reason ?? notSent[result]}.`);
  }
  const answer = attempt === null ? "" : ` (${outcome(attempt)})`;
  if (closed) {
    return h("p", { class: "note" }, subject, ` was dismissed or resent meanwhile. This resend failed${answer}.`);
  }
  return result === "accepted"
    ? h("p", { class: "note good" }, subject, ` was delivered${answer}.`)
    : h("p", { class: "note wait" }, subject, ` ${isDeadLetter ? "has failed again" : "could not be resent"}${answer}. `, attempt?.answer && h("samp", null, attempt.answer));
}
