// Loads the list of producers for filters that may be only half typed.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */

import { get, query } from "./api.js";

const namedTopics = 5;
const noProducers = { items: [], nextPageToken: null };
const maxPartition = 1023;

/**
 * Returns the first page of producers, and what to say if it is empty. The server filters by a topic's whole name, so
 * part of a name stands for the only topic that has it.
 * @param {string} place a topic, or one of its partitions as in orders/0
 * @param {Record<string, string>} parameters the others of GET /producers
 * @param {AbortSignal} signal
 * @returns {Promise<{page: components["schemas"]["ProducerList"], ifEmpty: string}>}
 */
export async function searchProducers(place, parameters, signal) {
  const [, topic = place, number] = /^(.+)\/(\d+)?$/.exec(place) ?? [];
  const partition = number === undefined ? undefined : Number(number);
  const noSuchPartition = { page: noProducers, ifEmpty: "The topic has no such partition." };
  if (partition !== undefined && partition > maxPartition) {
    return noSuchPartition;
  }

  const producersOf = (/** @type {string} */ name) => get(`/producers${query({ ...parameters, topic: name, partition, withFindings: true })}`, signal)
    .then((page) => ({ page, ifEmpty: "There are no producers to show." }), (error) => {
      if (error.code === "unknown-partition") {
        return noSuchPartition;
      }
      throw error;
    });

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
  return { page: noProducers, ifEmpty: items.length === 0 ? "No topic matches." : `Several topics match: ${names}. Enter one of them.` };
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
