// Decides which records of a topic are the newest, and when their reader must skip ahead to keep up.
//
// Timestamps alone cannot tell, because senders choose them: an imported record may be years old. So records are
// sorted first by the pass in which they were read. A pass is a series of requests that ends at the end of the topic.
// Within a pass, each partition keeps its order, and timestamps only decide how the partitions are interleaved. The
// first pass can therefore leave out a partition whose last records all have old timestamps.

/** @import { StoredRecord } from "./events.js" */

/**
 * @typedef {object} Entry
 * @property {StoredRecord} record
 * @property {number} pass
 * @property {number} time the highest timestamp in the record's partition and pass, up to this record
 */

const newestFirst = (/** @type {Entry} */ a, /** @type {Entry} */ b) => b.pass - a.pass || b.time - a.time || b.record.offset - a.record.offset;

/** The newest of the records that have been read so far. */
export class NewestRecords {
  #size;
  #pass = 0;
  #hasSkipped = false; // in this pass
  /** @type {Entry[]} */
  #entries = [];
  /** @type {Map<number, {offset: number, pass: number, time: number}>} the last record of each partition */
  #last = new Map();
  /** @type {Map<number, number>} how many records each partition has returned since the pass began or last skipped */
  #counts = new Map();

  /** @param {number} size how many records to keep */
  constructor(size) {
    this.#size = size;
  }

  /** @returns {StoredRecord[]} the newest record first */
  records() {
    return this.#entries.map((entry) => entry.record);
  }

  /**
   * Adds a page of records. If the result says to skip, the reader has fallen behind, and must read the last `size`
   * records of each partition next. Otherwise it continues after this page.
   * @param {(StoredRecord & {partition?: number})[]} records
   * @param {boolean} atEnd no records follow this page
   * @returns {{skip: boolean}}
   */
  addPage(records, atEnd) {
    const returnsToBacklog = records.some(({ partition = 0 }) => (this.#counts.get(partition) ?? 0) > 2 * this.#size);
    for (const record of records) {
      this.#add(record);
    }
    this.#entries = this.#entries.sort(newestFirst).slice(0, this.#size);

    if (atEnd) {
      this.#pass++;
      this.#hasSkipped = false;
      this.#counts.clear();
      return { skip: false };
    }

    // The last records of all partitions can fill several pages, and a skip starts again at partition 0. While reading
    // them, skip only once the server returns to a partition, or a busy topic's later partitions would never be read.
    const isReadingLastRecords = this.#pass === 0 || this.#hasSkipped;
    const skip = isReadingLastRecords ? returnsToBacklog : [...this.#counts.values()].some((count) => count > this.#size);
    if (skip) {
      this.#hasSkipped = true;
      this.#counts.clear();
    }
    return { skip };
  }

  /** @param {StoredRecord & {partition?: number}} record names its partition only in a read of a whole topic */
  #add(record) {
    const { partition = 0, offset } = record;
    this.#counts.set(partition, (this.#counts.get(partition) ?? 0) + 1);

    // After a skip, an idle partition returns its last records again. They must not count as new.
    const last = this.#last.get(partition);
    if (this.#hasSkipped && last !== undefined && offset <= last.offset) {
      return;
    }

    const pass = this.#pass;
    const time = Math.max(Date.parse(record.timestamp) || 0, last?.pass === pass ? last.time : 0);
    this.#last.set(partition, { offset, pass, time });
    this.#entries.push({ record, pass, time });
  }
}
