// Loads the list of producers for filters that may be only half typed.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */

import { get, query } from "./api.js";

const namedTopics = 5;

/**
 * Returns the first page of producers, and what to say if it is empty. The server filters by a topic's whole name, so
 * part of a name stands for the only topic that has it.
 * @param {string} topic
 * @param {Record<string, string>} parameters the others of GET /producers
 * @param {AbortSignal} signal
 * @returns {Promise<{page: components["schemas"]["ProducerList"], ifEmpty: string}>}
 */
export async function searchProducers(topic, parameters, signal) {
  const producersOf = async (/** @type {string} */ name) =>
    ({ page: await get(`/producers${query({ ...parameters, topic: name, withFindings: true })}`, signal), ifEmpty: "There are no producers to show." });

  const exact = await producersOf(topic).catch((error) => {
    if (error.code === "unknown-topic") {
      return null;
    }
    throw error;
  });
  if (exact !== null) {
    return exact;
  }

  /** @type {components["schemas"]["TopicList"]} */
  const { items, nextPageToken } = await get(`/topics${query({ search: topic, limit: namedTopics })}`, signal);
  if (items.length === 1) {
    return producersOf(items[0].name);
  }

  const names = `${items.map((t) => t.name).join(", ")}${nextPageToken === null ? "" : " and more"}`;
  return { page: { items: [], nextPageToken: null }, ifEmpty: items.length === 0 ? "No topic matches." : `Several topics match: ${names}. Enter one of them.` };
}

/**
 * Returns the rows of the list. Producers that the server has added because of a finding come first.
 * @param {components["schemas"]["ProducerList"]} page
 * @returns {object[]}
 */
export function producerRows({ items, withFindings = [] }) {
  return [...withFindings.map(rowWithFinding), ...items];
}

/**
 * Returns a row like those of the ordinary list, with a remark if the producer has no state.
 * @param {components["schemas"]["ProducerWithFinding"]} producer
 * @returns {object}
 */
function rowWithFinding(producer) {
  const { topic, partition, nextSeq, partitions, hasExpired } = producer;
  const row = { ...producer, newest: { topic, partition, lastSeq: nextSeq - 1 } };
  return partitions > 0 ? row : { ...row, remark: hasExpired ? "expired" : "nothing stored" };
}
