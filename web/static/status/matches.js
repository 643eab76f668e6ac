// A search through the records of a topic: its matches as they come, its progress, and a button that stops it.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Selection } from "./conditions.js" */
/** @import { Deletions } from "./deletions.js" */
/** @import { Part } from "./search.js" */
/** @typedef {components["schemas"]["TopicRecord"]} Match */
/** @typedef {{partition: number, first: number, next: number, end: number, records: number, searched: number, unread: number}} Stretch
 *   the offsets to search, how far the search is, how many of them have a record, how many records it has searched, and
 *   how many offsets the server has not let it read */

import { get, getRecords, Problem, path, query } from "./api.js";
import { isTextOnly } from "./conditions.js";
import { readPartitions, recordCount } from "./deletions.js";
import { h, replace, setText } from "./dom.js";
import { count, counted } from "./format.js";
import { offsetUnit } from "./permissions.js";
import { recordList } from "./records.js";
import { pastFailure } from "./view.js";

const matchesAtOnce = 100; // then the search pauses, or a common word would fill the browser's memory

/** What to call the parameters of a read in a sentence about a mistake, by their pointers. */
const subjects = new Map([["/where", "A condition"], ["/key", "The condition on the key"], ["/contains", "The search"]]);

/**
 * Starts a search among the records that exist now. It reads one partition after the other, because the cursor of a
 * whole topic does not tell how far a read has come.
 * @param {string} topic
 * @param {string | undefined} partition undefined: all of them
 * @param {Selection} selection
 * @param {Deletions} deletions
 * @param {object} listeners
 * @param {(isEmpty: boolean) => void} listeners.onMatches is called when the list may have new rows. isEmpty: nothing matches at all
 * @param {(mistake: string) => void} listeners.onMistake is called if the server refuses the search as invalid
 * @returns {Part}
 */
export function matches(topic, partition, selection, deletions, { onMatches, onMistake }) {
  /** @type {Match[]} */
  let found = [];
  /** @type {Stretch[] | undefined} */
  let stretches;
  /** @type {AbortController | null} null while the search is not running */
  let running = null;
  let isClosed = false;
  let unit = "record"; // what the totals count; on Kafka, they include the markers of transactions
  const list = recordList(topic, partition, selection.contains);
  /** @type {HTMLProgressElement} */
  const bar = h("progress", { "aria-label": "Progress of the search" });
  const words = h("p", { class: "small", id: "search-progress", role: "status" });
  const trouble = h("div", { class: "part" });
  const button = h("button", { type: "button", class: "small-button", id: "search-stop", onclick: () => (running === null ? run() : running.abort()) });

  const isDone = () => stretches?.every((s) => s.next >= s.end) ?? false;

  function show() {
    showProgress();
    list.show(found);
    if (stretches !== undefined && !isClosed) {
      onMatches(isDone() && found.length === 0);
    }
  }

  function showProgress() {
    const sum = (/** @type {(s: Stretch) => number} */ of) => (stretches ?? []).reduce((n, s) => n + of(s), 0);
    const remaining = (/** @type {Stretch} */ s) => Math.min(s.records, deletions.mostRecordsBelow(s.partition, s.end));
    const passed = (/** @type {Stretch} */ s) => (unit === "offset" || s.next >= s.end ? s.next - s.first : s.searched);
    const [searched, total] = [sum((s) => Math.min(passed(s), remaining(s))), sum(remaining)];
    const done = isDone();

    setText(words, summary(searched - sum((s) => s.unread), total, done));
    words.ariaBusy = String(running !== null); // so that a screen reader says only the result
    setText(button, running === null ? "Continue" : "Stop");
    bar.value = total === 0 ? 0 : searched / total;
    bar.hidden = button.hidden = done;
  }

  function summary(/** @type {number} */ searched, /** @type {number} */ total, /** @type {boolean} */ done) {
    const [sofar, records] = [counted(found.length, "match", "matches"), counted(total, unit)];
    if (stretches === undefined) {
      return running === null ? "Nothing was searched." : "Searching…";
    }
    if (!done || searched < total) {
      const part = `${sofar} in ${count(searched)} of ${records}.`;
      return done ? `${part} The remaining records cannot be read yet, for example because a transaction is open.` : `${running === null ? "Stopped" : "Searching"}: ${part}`;
    }
    if (found.length > 0) {
      return `${sofar} in ${records}.`;
    }
    // A text may be the idempotency key of a record that does not contain it.
    return isTextOnly(selection) ? `No record contains this text (${unit === "record" ? count(total) : records} searched).` : `No match in ${records}.`;
  }

  async function run() {
    running = new AbortController();
    const { signal } = running;
    const wanted = found.length + matchesAtOnce;
    replace(trouble);
    show();
    try {
      unit = await offsetUnit();
      stretches ??= await stretchesOf(topic, partition, selection, signal);
      for (const stretch of stretches) {
        while (stretch.next < stretch.end && found.length < wanted) {
          const finishRead = deletions.beginRead();
          const records = await readOn(topic, stretch, selection, wanted - found.length, signal);
          finishRead(records);
          found.push(...records);
          show();
        }
      }
    } catch (error) {
      const mistake = mistakeIn(error);
      if (mistake !== undefined && !signal.aborted) {
        onMistake(mistake);
      } else if (!signal.aborted) {
        replace(trouble, pastFailure(error));
      }
    }
    running = null;
    show();
  }

  run();
  return {
    element: h("div", { class: "part" }, h("div", { class: "search-state" }, words, bar, button), trouble, list.element),
    async dropDeleted(signal) {
      const deleted = await deletions.findDeleted(found, signal);
      if (deleted.size === 0) {
        showProgress(); // other records than the matches may have been deleted
        return;
      }

      for (const stretch of stretches ?? []) {
        const gone = found.filter((r) => r.partition === stretch.partition && deleted.has(r)).length;
        stretch.records -= gone;
        stretch.searched -= gone;
      }
      found = found.filter((r) => !deleted.has(r));
      show();
    },
    close() {
      isClosed = true;
      running?.abort();
    },
  };
}

/**
 * Returns what is wrong with a search that the server has refused, or undefined if the error has another cause.
 * @param {unknown} error
 * @returns {string | undefined}
 */
function mistakeIn(error) {
  if (!(error instanceof Problem)) {
    return undefined;
  }
  if (error.code === "offset-out-of-range") {
    return "The offset is after the end of the partition.";
  }
  if (error.code !== "malformed-request") {
    return undefined;
  }

  // The server names the parameters of its API, which the user has not typed.
  const faults = error.errors.filter(({ pointer }) => subjects.has(pointer));
  if (faults.length === 0) {
    return `The server has refused the search: ${error.message}.`;
  }
  return faults.map(({ pointer, detail }) => `${subjects.get(pointer)} ${detail}.`).join(" ");
}

/**
 * Returns the present offsets of one partition, or of all.
 * @param {string} topic
 * @param {string | undefined} partition
 * @param {Selection} selection
 * @param {AbortSignal} signal
 * @returns {Promise<Stretch[]>}
 */
async function stretchesOf(topic, partition, selection, signal) {
  /** @type {components["schemas"]["Partition"][]} */
  const all = partition === undefined ? await readPartitions(topic, signal) : [await get(path`/topics/${topic}/partitions/${partition}`, signal)];
  const stretches = all.map((p) => ({ partition: p.partition, first: p.earliestOffset, next: p.earliestOffset, end: p.nextOffset, records: recordCount(p), searched: 0, unread: 0 }));

  // Only the server knows whether a search is valid, so it must get one read even if there is nothing to search.
  if (stretches.every((s) => s.next >= s.end)) {
    await readOn(topic, { ...stretches[0] }, selection, 1, signal);
  }
  return stretches;
}

/**
 * Searches as much of a stretch as the server does in one request, and returns the matches.
 * @param {string} topic
 * @param {Stretch} stretch
 * @param {Selection} selection
 * @param {number} limit
 * @param {AbortSignal} signal
 * @returns {Promise<Match[]>}
 */
async function readOn(topic, stretch, { from, ...conditions }, limit, signal) {
  const { partition, first, next, end } = stretch;
  const read = (/** @type {object} */ start) => (
    // JSON.parse would round large numbers in values, so they come in base64.
    getRecords(path`/topics/${topic}/partitions/${partition}/records` + query({ ...start, ...conditions, limit, values: "base64" }), signal));
  const start = from === undefined || next > first ? { offset: next } : /^\d+$/.test(from) ? { offset: from } : { from };
  /** @type {components["schemas"]["RecordList"] & {searched?: number}} */
  const page = await read(start).catch((error) => {
    if (error instanceof Problem && error.code === "records-trimmed") { // retention has overtaken the search
      return read({ offset: "earliest" });
    }
    throw error;
  });
  // On Kafka, an open transaction can end a read early. Asking again would repeat the request without a pause.
  stretch.unread = page.nextOffset > next ? 0 : end - next;
  stretch.next = page.nextOffset > next ? Math.min(page.nextOffset, end) : end;
  stretch.searched += page.searched ?? page.records.length; // without a filter, every record matches

  // The server also returns the records that were appended after the search began.
  return page.records.filter((r) => r.offset < end).map((r) => ({ ...r, partition }));
}
