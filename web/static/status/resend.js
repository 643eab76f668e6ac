// Sending a record again, and the words for what a push's target has answered.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["PushAttempt"]} Attempt */
/** @typedef {components["schemas"]["ResendResponse"]} Resent */
/** @typedef {{partition: number, offset: number}} Position */

import { call, path } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";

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
 * @returns {Promise<Resent>}
 */
export function resend(topic, consumer, { partition, offset }) {
  return call("POST", path`/topics/${topic}/consumers/${consumer}/push/resend`, { partition, offset });
}

const notSent = {
  gone: "its record has been deleted",
  filtered: "the push's filter excludes it",
  waiting: "the push has yet to reach it, and sends it then",
};

/**
 * Returns a note that says what came of a resend.
 * @param {Position} position
 * @param {Resent} resent
 * @returns {HTMLElement}
 */
export function resendNote({ partition, offset }, { result, attempt, reason }) {
  const record = `Offset ${count(offset)} of partition ${partition}`;
  if (result !== "accepted" && result !== "failed") {
    return h("p", { class: "note wait" }, `${record} was not sent: ${reason ?? notSent[result]}.`);
  }
  const answer = attempt === null ? "" : ` (${outcome(attempt)})`;
  return result === "accepted"
    ? h("p", { class: "note good" }, `${record} was delivered${answer}.`)
    : h("p", { class: "note wait" }, `${record} has failed again${answer}. `, attempt?.answer && h("samp", null, attempt.answer));
}
