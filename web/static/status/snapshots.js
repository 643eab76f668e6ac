// The list of snapshots, and a single snapshot with its producers.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Snapshot"]} Snapshot */
/** @typedef {components["schemas"]["SnapshotProducer"] & {name?: string}} SavedProducer */
/** @typedef {{topic: string, partition: number}} Partition */
/** @typedef {{pageToken: string, from?: Partition}} Cursor a page of the API, and the first partition to show from it */
/** @typedef {{start: Cursor, skip: number}} SortedCursor the start of some partitions that are sorted together, and how many of them to skip */

import { action } from "./actions.js";
import { call, get, ifSupported, path, query } from "./api.js";
import { facts, h, keyed, replace } from "./dom.js";
import { ago, bytes, count, counted, dateTime, moment } from "./format.js";
import { pager } from "./pager.js";
import { partitionName } from "./partition-lines.js";
import { hasScope } from "./permissions.js";
import { sequenceBlocks } from "./producers.js";
import { compareNames, link, panel, searchBox, table, view } from "./view.js";

const rowsPerPage = 50;

// The API sorts names by their bytes, so the page must load partitions to sort them as Topics does. In a larger store
// it sorts this many at a time.
const maxSortedPartitions = 2000;

/** What the page says if the API does not support snapshots. */
export const gatewayHasNone = "This server is a gateway to a Kafka cluster, so it has no snapshots. The brokers keep the state of producers themselves.";

/** @type {Record<string, string>} */
const reasons = { roll: "new segment", shutdown: "shutdown", request: "request", startup: "startup" };
const reasonOf = (/** @type {Snapshot} */ s) => reasons[s.reason] ?? s.reason;

/**
 * Returns a table of snapshots, in the order in which it is given them.
 * @param {(s: Snapshot) => string} label the text of a snapshot's link
 * @param {(s: Snapshot) => string} key identifies a row
 * @param {string} empty
 * @returns {ReturnType<typeof table>}
 */
export function snapshotTable(label, key, empty) {
  /** @type {{id: string, name: string, text: (s: Snapshot) => string, by?: (s: Snapshot) => number, to?: (s: Snapshot) => unknown[], wide?: boolean}[]} */
  const columns = [
    { id: "snapshot", name: "Snapshot", text: label, to: (s) => ["snapshots", s.topic, s.partition, s.offset] },
    { id: "reason", name: "Reason", text: reasonOf, wide: true },
    { id: "producers", name: "Producers", by: (s) => s.producers, text: (s) => count(s.producers) },
    { id: "bytes", name: "Size", by: (s) => s.bytes, text: (s) => bytes(s.bytes), wide: true },
    { id: "taken", name: "Taken", by: (s) => Date.parse(s.createdAt), text: (s) => ago(s.createdAt) },
  ];
  return table({ name: "snapshots", columns: columns.map((c) => ({ ...c, fixed: true })), key, empty, sort: "by the server", ask() {}, search: undefined });
}

/**
 * Returns the view that lists the latest snapshot of each partition.
 * @param {string} [topic] limits the list to one topic
 * @returns {ReturnType<typeof view>}
 */
export function snapshots(topic) {
  const list = snapshotTable((s) => `${s.topic}/${s.partition} at offset ${count(s.offset)}`, (s) => `${s.topic} ${s.partition}`, "");
  const pages = pager(/** @type {SortedCursor} */ ({ start: { pageToken: "" }, skip: 0 }), () => v.refresh?.(), "snapshots");
  let typing = 0;
  const search = searchBox("snapshots", () => {
    pages.reset();
    clearTimeout(typing);
    typing = window.setTimeout(() => v.refresh?.(), 200);
  });
  const report = h("div", { class: "part", role: "status" });
  const take = action("Take snapshots", report, async () => {
    const { items } = await call("POST", "/snapshots", { topic });
    const result = items.length === 0 ? "No snapshot was taken, because there are no topics yet." : `${counted(items.length, "snapshot was", "snapshots were")} taken.`;
    replace(report, h("p", { class: "note" }, result));
    v.refresh?.();
  });
  const latest = h("section", { class: "panel", "aria-label": "Latest snapshots", hidden: true },
    h("div", { class: "links panel-head" }, h("h2", null, "The latest of each partition"), take),
    h("p", { class: "muted prose" }, "A snapshot saves the epoch, the next sequence and the last five batches of each producer in a partition. " +
      "After a restart, the server loads it and replays only the appends that came later."),
    h("p", { class: "muted prose" }, "Each partition lists its last eight snapshots from a new segment, a shutdown or a request. " +
      "The server also takes snapshots as appends accumulate, and keeps them for recovery without listing them."),
    report, search, list.element, pages.element);
  const unsupported = h("p", { class: "note", hidden: true }, gatewayHasNone);
  const v = view({
    title: topic === undefined ? "Snapshots" : `Snapshots of "${topic}"`, above: topic === undefined ? [] : [link("Snapshots", "snapshots")], seconds: 5,
    async load(/** @type {AbortSignal} */ signal) {
      const text = search.value.trim().toLowerCase();
      const read = (/** @type {string} */ pageToken) => readMatching(topic, text, pageToken, signal);
      const page = await ifSupported(sortedPage(read, pages.cursor()));
      take.hidden = !await hasScope("admin", topic);
      latest.hidden = page === null;
      unsupported.hidden = page !== null;
      if (page !== null) {
        search.hidden &&= page.items.length === 0 && text === "";
        list.sayIfEmpty(text === "" ? "No snapshots are listed yet." : "Nothing matches.");
        list.showPage(page.items, `${pages.index()} ${text}`);
        pages.show(page.next);
      }
    },
  }, unsupported, latest);
  return { ...v, close: () => { v.close?.(); clearTimeout(typing); } };
}

/**
 * Returns a page of the API with the snapshots whose partition's name, such as "orders/7", contains a text.
 * @param {string | undefined} topic
 * @param {string} text in lower case
 * @param {string} pageToken
 * @param {AbortSignal} signal
 * @returns {Promise<components["schemas"]["SnapshotList"]>}
 */
async function readMatching(topic, text, pageToken, signal) {
  // The server searches only the names of topics. Within one topic, the text may be a partition's number.
  const search = topic === undefined ? text.split("/")[0] : "";
  /** @type {components["schemas"]["SnapshotList"]} */
  const page = await get(`/snapshots${query({ topic, search, limit: 1000, pageToken })}`, signal);
  return { ...page, items: page.items.filter((s) => partitionName(s).toLowerCase().includes(text)) };
}

/**
 * Returns the rows of one page of the list.
 * @param {(pageToken: string) => Promise<components["schemas"]["SnapshotList"]>} read
 * @param {SortedCursor} cursor
 * @returns {Promise<{items: Snapshot[], next: SortedCursor | null}>}
 */
export async function sortedPage(read, { start, skip }) {
  const { items, next } = await latestOfEachPartition(read, start, maxSortedPartitions);
  items.sort((a, b) => compareNames(a.topic, b.topic)); // the sort is stable, so partitions stay in order

  const end = skip + rowsPerPage;
  if (end < items.length) {
    return { items: items.slice(skip, end), next: { start, skip: end } };
  }
  return { items: items.slice(skip), next: next === null ? null : { start: next, skip: 0 } };
}

/**
 * Returns the latest snapshot of each of the next partitions. The API lists several snapshots for each partition,
 * oldest first, and its pages can end in the middle of a partition.
 * @param {(pageToken: string) => Promise<components["schemas"]["SnapshotList"]>} read
 * @param {Cursor} cursor
 * @param {number} limit the maximum number of partitions
 * @returns {Promise<{items: Snapshot[], next: Cursor | null}>}
 */
export async function latestOfEachPartition(read, cursor, limit) {
  const { from } = cursor;
  const isWanted = (/** @type {Partition} */ p) => from === undefined || p.topic > from.topic || (p.topic === from.topic && p.partition >= from.partition);
  /** @type {Map<string, Snapshot>} */
  const latest = new Map();
  /** @type {string | null} */
  let pageToken = cursor.pageToken;
  while (pageToken !== null) {
    const page = await read(pageToken);
    for (const s of page.items.filter(isWanted)) {
      const key = `${s.topic} ${s.partition}`;
      if (latest.size === limit && !latest.has(key)) {
        return { items: [...latest.values()], next: { pageToken, from: s } };
      }
      latest.set(key, s);
    }
    pageToken = page.nextPageToken;
  }
  return { items: [...latest.values()], next: null };
}

/**
 * Returns the view of one snapshot.
 * @param {string} topic
 * @param {string} partition
 * @param {string} offset
 * @returns {ReturnType<typeof view>}
 */
export function snapshot(topic, partition, offset) {
  const at = path`/snapshots/${topic}/${partition}/${offset}`;
  const partitionAt = path`/topics/${topic}/partitions/${partition}`;
  const shownOffset = /^\d+$/.test(offset) ? count(Number(offset)) : offset;
  const about = facts(["Producers", "Taken", "Reason", "Size", "Checksum"]);
  const result = h("div", { class: "part", id: "verification", role: "status" });
  const verify = action("Verify", result, async () => {
    replace(result, h("p", { class: "note" }, "Comparing the snapshot with the log…"));
    replace(result, await call("POST", `${at}/verify`).then(verificationNote, unverifiableNote));
  });
  const verification = h("section", { class: "panel", "aria-label": "Verification" },
    h("div", { class: "links panel-head" }, h("h2", null, "Verification"), verify),
    h("p", { class: "muted" }, "The server can rebuild this state from the log, and compare it with the snapshot. That changes nothing."), result);
  let takenAt = "";
  const lines = h("ul", { class: "lines" });
  const showLines = keyed(lines, savedProducer);
  const explanation = h("p", { class: "muted" }, "The sequence numbers of each producer's last batches, and the number that the server expected next.");
  const none = h("p", { class: "muted" }, "This snapshot has no producers. Appends without a producer id leave no state to save.");
  const pages = pager("", () => v.refresh?.());
  const content = h("div", { class: "view", hidden: true },
    h("section", { class: "panel", "aria-label": "About the snapshot" },
      h("p", { class: "muted" }, "This is what the server knew about the producers of ", link(h("code", null, `${topic}/${partition}`), "topics", topic, partition),
        ` when the partition's next offset was ${shownOffset}.`), about.element),
    verification,
    panel("Producers", explanation, lines, none, pages.element));
  const unsupported = h("p", { class: "note", hidden: true }, gatewayHasNone);
  const v = view({
    title: `Snapshot of ${topic}/${partition} at offset ${shownOffset}`, above: [link("Snapshots", "snapshots"), link(topic, "snapshots", topic)], seconds: 5, isAboutTopic: true,
    async load(/** @type {AbortSignal} */ signal) {
      /** @type {components["schemas"]["SnapshotDetail"] | null} */
      const s = await ifSupported(get(at + query({ limit: rowsPerPage, pageToken: pages.cursor() }), signal));
      unsupported.hidden = s !== null;
      if (s === null) {
        return;
      }
      if (s.createdAt !== takenAt) { // the result was about an earlier snapshot at this offset
        takenAt = s.createdAt;
        replace(result);
      }

      const names = await producerNames(partitionAt, signal);
      verification.hidden = !await hasScope("admin", topic);
      about.set({ Producers: count(s.producers), Taken: moment(s.createdAt), Reason: reasonOf(s), Size: bytes(s.bytes), Checksum: s.crc });
      showLines(s.items.map((p) => ({ ...p, name: names.get(p.pid) })), (/** @type {SavedProducer} */ p) => `${p.pid} ${p.name} ${s.crc}`);
      none.hidden = s.items.length > 0;
      explanation.hidden = !none.hidden;
      pages.show(s.nextPageToken);
      content.hidden = false;
    },
  }, unsupported, content);
  return v;
}

/**
 * Returns the names of a partition's first 1,000 producers, by id. A snapshot has only ids.
 * @param {string} partitionAt the API path of the partition
 * @param {AbortSignal} signal
 * @returns {Promise<Map<number, string | undefined>>}
 */
async function producerNames(partitionAt, signal) {
  /** @type {components["schemas"]["PartitionProducerList"]} */
  const { items } = await get(`${partitionAt}/producers${query({ limit: 1000 })}`, signal);
  return new Map(items.map((p) => [p.pid, p.name]));
}

/**
 * @param {SavedProducer} p
 * @returns {{element: HTMLElement}}
 */
function savedProducer(p) {
  const details = [p.name !== undefined && `id ${p.pid}`, `epoch ${count(p.epoch)}`].filter(Boolean).join(" · ");
  return {
    element: h("li", null,
      h("div", null, link(p.name ?? `Producer ${p.pid}`, "producers", p.pid),
        h("p", { class: "small muted" }, details), h("p", { class: "small muted" }, `last batch ${dateTime(p.lastTimestamp)}`)),
      h("ol", { class: "blocks" }, sequenceBlocks(p))),
  };
}

/**
 * Says what a verification has found.
 * @param {components["schemas"]["SnapshotVerification"]} verification
 * @returns {HTMLElement}
 */
function verificationNote({ match, differences }) {
  if (!match) {
    const rest = differences.length - rowsPerPage;
    return h("div", { class: "note lost part" }, h("p", null, "The snapshot does not match the log:"),
      h("ul", null, differences.slice(0, rowsPerPage).map((text) => h("li", null, text))), rest > 0 && h("p", null, `${count(rest)} more differences are not shown.`));
  }
  return h("p", { class: "note good" }, "The snapshot matches the log.");
}

/**
 * Says that the server had nothing to compare a snapshot with, which is normal under retention.
 * @param {import("./api.js").Problem} error is thrown again if it has another cause
 * @returns {HTMLElement}
 */
function unverifiableNote(error) {
  if (error.code !== "records-trimmed") {
    throw error;
  }

  const text = "This snapshot cannot be verified, because all records before it have been deleted.";
  return h("p", { class: "note wait" }, text);
}
