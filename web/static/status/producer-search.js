// Loads the list of producers for filters that may be only half typed.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */

import { get, Problem, path, query } from "./api.js";
import { age } from "./format.js";
import { hasExpired } from "./producer-troubles.js";

const namedTopics = 5;
const maxRefusedProducers = 20; // each costs a request; the overview lists the others
const activeMs = 60_000; // as on the server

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
    ({ page: await get(`/producers${query({ ...parameters, topic: name })}`, signal), ifEmpty: "There are no producers to show." });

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
 * Returns rows for the producers that have left a gap, but have stored nothing or have expired. The server's list lacks
 * them, and only their findings name them.
 * @param {Finding[]} findings
 * @param {{pid: number}[]} listed
 * @param {{topic: string, search: string, state: string}} filters
 * @param {AbortSignal} signal
 * @returns {Promise<object[]>}
 */
export async function refusedProducers(findings, listed, { topic, search, state }, signal) {
  const matchesSearch = (/** @type {Finding} */ f) => String(f.pid).includes(search) || f.name?.toLowerCase().includes(search.toLowerCase());
  const gaps = findings.filter((f) => f.code === "out-of-order-sequence" && f.pid !== undefined && f.topic?.includes(topic) && matchesSearch(f));
  const unlisted = new Set(gaps.map((f) => f.pid).filter((pid) => !listed.some((p) => p.pid === pid)));

  const rows = await Promise.all([...unlisted].slice(0, maxRefusedProducers).map(async (pid) => {
    /** @type {components["schemas"]["Producer"] | null} */
    const producer = await get(path`/producers/${pid}`, signal).catch((error) => {
      if (error instanceof Problem && error.code !== "") { // it has been deleted, or belongs to another caller
        return null;
      }
      throw error;
    });
    const last = producer?.rejected[0];
    if (producer === null || last === undefined || producer.partitions.length > 0) {
      return [];
    }

    const isLeftOut = state === (age(last.at) < activeMs ? "idle" : "active");
    const isExpired = hasExpired(producer);
    return isLeftOut ? [] : [{
      pid, name: producer.name, epoch: last.epoch, lastTimestamp: last.at, remark: isExpired ? "expired" : "nothing stored",
      newest: { topic: last.topic, partition: last.partition, lastSeq: -1 },
      counters: { accepted: isExpired ? undefined : 0, duplicate: 0, held: 0, outOfOrder: gaps.filter((f) => f.pid === pid).length, fenced: 0, reused: 0 },
    }];
  }));
  return rows.flat();
}
