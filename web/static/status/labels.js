// What to call a record in lists of dead letters and attempts, which know only its partition and offset.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Deletions } from "./deletions.js" */
/** @typedef {components["schemas"]["StoredRecord"]} StoredRecord */
/** @typedef {{partition: number, offset: number, answer: string | null, differs?: boolean, erased?: boolean}} Mention a dead letter or an attempt */
/** @typedef {{name: string, about: string, isMissing?: boolean}} Label
 *   the event id or record key, and the event's type or the beginning of the value. isMissing: a read has skipped the offset */

import { get, Problem, path, query } from "./api.js";
import { eventName, eventType, hidesEventID, shorten, valueText } from "./events.js";
import { position } from "./format.js";

const keptFor = 15_000; // ms until a label is read again, because Kafka's compaction deletes records without a trace
const ordinarySize = 64 << 10; // larger records are read again less often

/**
 * Returns a function that adds labels to mentions of a topic's records. It remembers them until the next call.
 * Without a record, the name is the position. If the record was trimmed, its copy in a dead-letter topic is used.
 * @param {string} topic
 * @param {Deletions} deletions
 * @returns {<T extends Mention>(mentions: T[], deadLetterTopic: string | null, signal: AbortSignal) => Promise<(T & Label)[]>}
 */
export function labeller(topic, deletions) {
  /** @type {Map<string, {label: Label, validUntil: number}>} */
  let known = new Map();
  // The key changes when the record may have been deleted, so that its label goes with it.
  const keyOf = (/** @type {Mention} */ m) => `${m.partition} ${m.offset} ${m.differs} ${m.erased} ${deletions.stateOf(m)}`;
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
  const { partition, offset, differs } = mention;
  if (differs) { // the record at that offset is another one, as after a copy
    return { label: labelOf(mention, undefined), validUntil: Infinity };
  }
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
  const eventID = record && await eventIDOf(topic, mention, record, signal);
  const isMissing = record === undefined && typeof original !== "string";
  return { label: { ...labelOf(mention, record, eventID), isMissing }, validUntil: performance.now() + keptFor * Math.max(1, size / ordinarySize) };
}

/**
 * Asks the server for the id of a webhook's event, unless a header has it. Only the server knows where else it is.
 * @param {string} topic
 * @param {Mention} mention
 * @param {StoredRecord} record
 * @param {AbortSignal} signal
 * @returns {Promise<string | undefined>}
 */
async function eventIDOf(topic, { partition, offset }, record, signal) {
  if (!hidesEventID(record)) {
    return undefined;
  }
  return (await get(path`/topics/${topic}/story` + query({ partition, offset, brief: true }), signal)).eventId;
}

/**
 * @param {Mention} mention
 * @param {StoredRecord | undefined} record
 * @param {string} [eventID]
 * @returns {Label}
 */
function labelOf(mention, record, eventID) {
  return record === undefined ? { name: position(mention), about: "" }
    : { name: eventName(record, eventID) || position(mention), about: eventType(record) || shorten(valueText(record)) };
}
