// What to call a record in lists of dead letters and attempts, which know only its partition and offset.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["StoredRecord"]} StoredRecord */
/** @typedef {{partition: number, offset: number, answer: string | null}} Mention a dead letter or an attempt */
/** @typedef {{name: string, about: string}} Label the event id or record key, and the event's type or the beginning of the value */

import { get, Problem, path, query } from "./api.js";
import { keyText, valueText } from "./records.js";

const longest = 80; // characters of a name or a description
const keptFor = 15_000; // ms until a label is read again, so that it goes when its record is erased
const ordinarySize = 64 << 10; // larger records are read again less often

const idHeaders = ["webhook-id", "x-github-delivery", "x-shopify-webhook-id"];
const typeHeaders = ["x-github-event", "x-shopify-topic", "x-gitlab-event"];

/**
 * Returns a function that adds labels to mentions of a topic's records. It remembers them until the next call.
 * Without a record, the name is the position. If the record was trimmed, its copy in a dead-letter topic is used.
 * @param {string} topic
 * @returns {<T extends Mention>(mentions: T[], deadLetterTopic: string | null, signal: AbortSignal) => Promise<(T & Label)[]>}
 */
export function labeller(topic) {
  /** @type {Map<string, {label: Label, validUntil: number}>} */
  let known = new Map();
  // The server hides an answer as soon as its record is erased. With the answer in the key, the label goes with it.
  const keyOf = (/** @type {Mention} */ m) => `${m.partition} ${m.offset} ${m.answer}`;
  return async (mentions, deadLetterTopic, signal) => {
    const distinct = new Map(mentions.map((m) => [keyOf(m), m]));
    known = new Map(await Promise.all([...distinct].map(async ([key, m]) => {
      const kept = known.get(key);
      return /** @type {const} */ ([key, kept !== undefined && performance.now() < kept.validUntil ? kept : await read(topic, m, deadLetterTopic, signal)]);
    })));
    return mentions.map((m) => ({ ...m, ...(known.get(keyOf(m))?.label ?? labelOf(m, undefined)) }));
  };
}

/**
 * @param {string} topic
 * @param {Mention} mention
 * @param {string | null} deadLetterTopic
 * @param {AbortSignal} signal
 * @returns {Promise<{label: Label, validUntil: number}>}
 */
async function read(topic, mention, deadLetterTopic, signal) {
  const { partition, offset } = mention;
  /** @type {(at: string, parameters: object) => Promise<StoredRecord | string | undefined>} gives the code of a problem */
  const first = (at, parameters) => get(at + query({ ...parameters, limit: 1, values: "base64" }), signal).then((page) => page.records[0], (error) => {
    if (error instanceof Problem) {
      return error.code;
    }
    throw error;
  });
  const original = await first(path`/topics/${topic}/partitions/${partition}/records`, { offset });
  if (original === "records-trimmed") { // this search is too dear to repeat, and erasing the copy removes the letter anyway
    const copy = deadLetterTopic === null ? undefined
      : await first(path`/topics/${deadLetterTopic}/records`, { from: "earliest", where: `header:oncelog-origin=${topic}/${partition}/${offset}` });
    return { label: labelOf(mention, typeof copy === "object" ? copy : undefined), validUntil: Infinity };
  }
  const record = typeof original === "object" && original.offset === offset ? original : undefined; // a read skips a hole
  const size = record?.valueBase64?.length ?? 0;
  return { label: labelOf(mention, record), validUntil: performance.now() + keptFor * Math.max(1, size / ordinarySize) };
}

/**
 * @param {Mention} mention
 * @param {StoredRecord | undefined} record
 * @returns {Label}
 */
function labelOf({ partition, offset }, record) {
  const position = `${partition}:${offset}`;
  if (record === undefined) {
    return { name: position, about: "" };
  }
  const header = (/** @type {string[]} */ names) => record.headers.find((x) => names.includes(x.name.toLowerCase()))?.value;
  const value = valueText(record);
  return { name: shorten(header(idHeaders) || keyText(record) || position), about: shorten(header(typeHeaders) || typeIn(value) || value) };
}

/**
 * Returns the type that a JSON event names; "" if there is none.
 * @param {string} value
 * @returns {string}
 */
function typeIn(value) {
  try {
    const body = JSON.parse(value);
    // Slack's own type is always event_callback.
    return [body.event?.type, body.type, body.event_type, body.eventType, body.event].find((type) => typeof type === "string") ?? "";
  } catch {
    return "";
  }
}

/**
 * @param {string} text
 * @returns {string}
 */
function shorten(text) {
  const characters = [...text.slice(0, 2 * longest + 2)];
  return characters.length > longest ? `${characters.slice(0, longest).join("")}…` : text;
}
