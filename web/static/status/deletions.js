// Finds out which of the records on the screen have been erased or trimmed since they were read.
//
// A view loads its topic's partitions regularly. Their first offsets show what is trimmed. Their counts of erased records
// show only that something was erased, so the records are then read again. Until then, this costs no request.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Partition"]} Partition */
/** @typedef {{partition: number, offset: number}} Position */

import { get, Problem, path, query } from "./api.js";

const offsetsPerRead = 100;

/**
 * Returns all partitions of a topic, which can have a few more than fit into one response.
 * @param {string} topic
 * @param {AbortSignal} signal
 * @param {{boundsOnly?: true}} [options]
 * @returns {Promise<Partition[]>}
 */
export async function readPartitions(topic, signal, options = {}) {
  const partitions = [];
  for (let pageToken = ""; pageToken !== null;) {
    const page = await get(path`/topics/${topic}/partitions` + query({ limit: 1000, pageToken, ...options }), signal);
    partitions.push(...page.items);
    pageToken = page.nextPageToken;
  }
  return partitions;
}

/**
 * Returns how many records a partition has. On Kafka, that includes the markers of transactions and compacted records.
 * @param {Partition} partition
 * @returns {number}
 */
export const recordCount = ({ earliestOffset, nextOffset, erased = 0 }) => nextOffset - earliestOffset - erased;

/**
 * Returns a text that changes with each erasure in a partition. A trim can lower the count, so the count alone could
 * come back to an earlier value.
 * @param {Partition | undefined} partition
 * @returns {string}
 */
const erasuresIn = (partition) => (partition?.erased ? `${partition.earliestOffset} ${partition.erased}` : "");

/** What is known about the deletions in one topic. */
export class Deletions {
  #topic;
  /** @type {Map<number, Partition>} */
  #partitions = new Map();
  /** @type {WeakMap<Position, string>} the erasures that were known before a record was last read */
  #readAfter = new WeakMap();

  /** @param {string} topic */
  constructor(topic) {
    this.#topic = topic;
  }

  /**
   * @param {Partition[]} partitions
   * @returns {{hasNewErasures: boolean}}
   */
  update(partitions) {
    const hasNewErasures = partitions.some((p) => (p.erased ?? 0) > (this.#partitions.get(p.partition)?.erased ?? 0));
    this.#partitions = new Map(partitions.map((p) => [p.partition, p]));
    return { hasNewErasures };
  }

  /**
   * Returns a text that changes whenever the record at a position may have been deleted.
   * @param {Position} position
   * @returns {string}
   */
  stateOf({ partition, offset }) {
    const known = this.#partitions.get(partition);
    return offset < (known?.earliestOffset ?? 0) ? "trimmed" : erasuresIn(known);
  }

  /**
   * Returns how many records a partition has at most below an offset. That is exact if the partition ends there.
   * @param {number} partition
   * @param {number} end
   * @returns {number}
   */
  mostRecordsBelow(partition, end) {
    const known = this.#partitions.get(partition);
    if (known === undefined || known.nextOffset < end) {
      return Infinity;
    }
    return Math.min(recordCount(known), Math.max(0, end - known.earliestOffset));
  }

  /**
   * Call this before a read, and the result with the records of that read. It spares them a check for earlier erasures.
   * @returns {(records: Position[]) => void}
   */
  beginRead() {
    const known = this.#partitions;
    return (records) => {
      for (const record of records) {
        this.#readAfter.set(record, erasuresIn(known.get(record.partition)));
      }
    };
  }

  /**
   * Returns those records that have been deleted.
   * @param {Position[]} records
   * @param {AbortSignal} signal
   * @returns {Promise<Set<Position>>}
   */
  async findDeleted(records, signal) {
    const finishRead = this.beginRead();
    const deleted = new Set(records.filter((r) => this.stateOf(r) === "trimmed"));
    const doubtful = records.filter((r) => !deleted.has(r) && this.stateOf(r) !== (this.#readAfter.get(r) ?? ""));

    await Promise.all([...new Set(doubtful.map((r) => r.partition))].map(async (partition) => {
      const own = doubtful.filter((r) => r.partition === partition);
      const stored = await this.#storedAmong(partition, own.map((r) => r.offset), signal);
      for (const record of own.filter((r) => !stored.has(r.offset))) {
        deleted.add(record);
      }
    }));

    finishRead(doubtful.filter((r) => !deleted.has(r)));
    return deleted;
  }

  /**
   * Reads the records at some offsets, with one request for those that are close together.
   * @param {number} partition
   * @param {number[]} offsets
   * @param {AbortSignal} signal
   * @returns {Promise<Set<number>>} the offsets that have a record
   */
  async #storedAmong(partition, offsets, signal) {
    const at = path`/topics/${this.#topic}/partitions/${partition}/records`;
    const stored = new Set();
    let unread = offsets.toSorted((a, b) => a - b);

    while (unread.length > 0) {
      const [first] = unread;
      const last = unread.findLast((offset) => offset < first + offsetsPerRead) ?? first;
      /** @type {{records: {offset: number}[]}} */
      const { records } = await get(at + query({ offset: first, limit: last - first + 1, values: "base64" }), signal).catch((error) => {
        if (error instanceof Problem && error.code === "records-trimmed") {
          return { records: [] };
        }
        throw error;
      });

      for (const { offset } of records) {
        stored.add(offset);
      }
      const readUpTo = records.at(-1)?.offset ?? first;
      unread = unread.filter((offset) => offset > readUpTo);
    }
    return stored;
  }
}
