// Adds the producers that findings name to the list of producers. The server's list lacks those that have stored nothing
// or have expired, and its first page may lack others.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */
/** @typedef {components["schemas"]["Producer"]} Producer */
/** @typedef {{topic: string, search: string, state: string}} Filters */

import { get, Problem, path } from "./api.js";
import { age } from "./format.js";
import { hasExpired } from "./producer-troubles.js";

const maxRecoveredProducers = 20; // each costs a request; the overview lists the others
const activeMs = 60_000; // as on the server
const keptForMs = 10_000; // until a producer is read again, although its findings are the same

/**
 * Returns a function that gives the rows which the list lacks.
 * @returns {(findings: Finding[], listed: {pid: number}[], filters: Filters, signal: AbortSignal) => Promise<object[]>}
 */
export function unlistedProducers() {
  /** @type {Map<string, {producer: Producer | null, validUntil: number}>} */
  let known = new Map();

  return async (findings, listed, filters, signal) => {
    const before = known;
    const read = await Promise.all(findingsByProducer(findings, listed, filters).map(async (own) => {
      const key = `${own[0].pid} ${own.map((f) => f.level)}`;
      const kept = before.get(key);
      const isValid = kept !== undefined && performance.now() < kept.validUntil;
      return { key, own, entry: isValid ? kept : { producer: await readProducer(own[0].pid, signal), validUntil: performance.now() + keptForMs } };
    }));
    known = new Map(read.map(({ key, entry }) => [key, entry]));

    return read.flatMap(({ own, entry: { producer } }) => (producer === null ? [] : rowOf(producer, own) ?? []))
      .filter((row) => filters.state !== (age(row.lastTimestamp) < activeMs ? "idle" : "active"));
  };
}

const isOpen = (/** @type {Finding} */ f) => f.level !== "over";

/**
 * Returns the findings of each producer that matches the filters, but is not listed.
 * @param {Finding[]} findings
 * @param {{pid: number}[]} listed
 * @param {Filters} filters
 * @returns {Finding[][]}
 */
function findingsByProducer(findings, listed, { topic, search }) {
  const matchesSearch = (/** @type {Finding} */ f) => String(f.pid).includes(search) || f.name?.toLowerCase().includes(search.toLowerCase());
  const listedIDs = new Set(listed.map((p) => p.pid));
  const matching = findings.filter((f) => f.pid !== undefined && !listedIDs.has(f.pid) && f.topic?.includes(topic) && matchesSearch(f));

  const groups = [...new Set(matching.map((f) => f.pid))].map((pid) => matching.filter((f) => f.pid === pid));
  const recovered = groups.filter((own) => !own.some(isOpen) && own.some((f) => f.code === "out-of-order-sequence"));
  return [...groups.filter((own) => own.some(isOpen)), ...recovered.slice(0, maxRecoveredProducers)];
}

/**
 * @param {number | undefined} pid
 * @param {AbortSignal} signal
 * @returns {Promise<Producer | null>} null if the producer has been deleted, or belongs to another caller
 */
function readProducer(pid, signal) {
  return get(path`/producers/${pid}`, signal).catch((error) => {
    if (error instanceof Problem && ["unknown-producer-id", "forbidden"].includes(error.code)) {
      return null;
    }
    throw error;
  });
}

/**
 * Returns a row like those of GET /producers, or undefined if the producer needs none.
 * @param {Producer} producer
 * @param {Finding[]} findings those about it
 * @returns {{lastTimestamp: string} & Record<string, unknown> | undefined}
 */
function rowOf(producer, findings) {
  if (producer.partitions.length === 0) {
    return rowWithoutState(producer, findings);
  }
  if (!findings.some(isOpen)) { // it is on a later page, and need not come first
    return undefined;
  }

  const { pid, name, partitions } = producer;
  const newest = partitions.reduce((a, b) => (b.lastTimestamp > a.lastTimestamp ? b : a));
  const counters = /** @type {(keyof typeof newest.counters)[]} */ (Object.keys(newest.counters));
  return {
    pid, name, newest, lastTimestamp: newest.lastTimestamp, epoch: partitions.reduce((highest, p) => Math.max(highest, p.epoch), 0),
    counters: Object.fromEntries(counters.map((counter) => [counter, partitions.reduce((n, p) => n + p.counters[counter], 0)])),
  };
}

/**
 * @param {Producer} producer has stored nothing, or has expired
 * @param {Finding[]} findings
 * @returns {{lastTimestamp: string} & Record<string, unknown>}
 */
function rowWithoutState(producer, findings) {
  const last = producer.rejected.at(0); // a restart forgets the refusals, but not the finding about a gap
  const { topic, partition } = last ?? findings[0];
  const withCode = (/** @type {string} */ code) => findings.filter((f) => f.code === code);
  const times = (/** @type {string} */ code) => withCode(code).reduce((n, f) => n + (f.times ?? 0), 0);
  const isExpired = hasExpired(producer) || withCode("producer-expired").length > 0;

  return {
    pid: producer.pid, name: producer.name, epoch: last?.epoch, lastTimestamp: last?.at ?? findings[0].since ?? "",
    remark: isExpired ? "expired" : "nothing stored", newest: { topic, partition, lastSeq: -1 },
    counters: {
      accepted: isExpired ? undefined : 0, duplicate: 0, held: 0,
      outOfOrder: withCode("out-of-order-sequence").length, fenced: times("producer-fenced"), reused: times("sequence-reused"),
    },
  };
}
