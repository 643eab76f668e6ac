// A partition's segments, drawn as a strip with its snapshots marked on it.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Segment"]} Segment */
/** @typedef {components["schemas"]["Snapshot"]} Snapshot */
/** @typedef {{first: number, end: number, bytes: number, segments: number, snapshots: Snapshot[]}} Block one or more adjacent segments */

import { action } from "./actions.js";
import { call } from "./api.js";
import { h, keyed, replace, setAttribute, setText } from "./dom.js";
import { bytes, count, counted, range } from "./format.js";
import { gatewayHasNone } from "./snapshots.js";
import { address } from "./view.js";

const maxBlocks = 40; // More do not fit on a phone.

/**
 * Returns the blocks of the strip, each with the snapshots at its offsets. If there are too many segments, each block
 * stands for several. A snapshot between two blocks belongs to the later one.
 * @param {Segment[]} segments oldest first
 * @param {Snapshot[]} snapshots
 * @returns {Block[]}
 */
export function stripBlocks(segments, snapshots) {
  const perBlock = Math.ceil(segments.length / maxBlocks);
  /** @type {Block[]} */
  const blocks = [];
  for (let i = 0; i < segments.length; i += perBlock) {
    const group = segments.slice(i, i + perBlock);
    blocks.push({
      first: group[0].baseOffset, end: group[group.length - 1].nextOffset, bytes: group.reduce((sum, s) => sum + s.bytes, 0), segments: group.length, snapshots: [],
    });
  }
  for (const s of snapshots) {
    blocks.findLast((b) => b.first <= s.offset)?.snapshots.push(s);
  }
  return blocks;
}

/**
 * Returns where an offset lies in a block, as a CSS percentage.
 * @param {Block} block
 * @param {number} offset
 * @returns {string}
 */
function positionIn({ first, end }, offset) {
  return `${offset <= first ? 0 : offset >= end ? 100 : 100 * (offset - first) / (end - first)}%`;
}

/** @returns {{element: HTMLElement, update: (block: Block & {latest: number}) => void}} */
function blockElement() {
  const element = h("div", { class: "segment" });
  const showMarks = keyed(element, (/** @type {Snapshot} */ s) => {
    const name = `Snapshot at offset ${count(s.offset)}`;
    const mark = h("a", { class: "snapshot-mark", href: address("snapshots", s.topic, s.partition, s.offset), title: name, "aria-label": name });
    return { element: mark, update: (/** @type {{left: string}} */ { left }) => mark.style.setProperty("left", left) };
  });
  return {
    element,
    update(block) {
      const offsets = block.end > block.first ? `offsets ${range(block.first, block.end - 1)}` : "no records";
      setAttribute(element, "title", `${counted(block.segments, "segment")}, ${offsets}, ${bytes(block.bytes)}`);
      setAttribute(element, "data-offsets", block.end > block.first && range(block.first, block.end - 1));
      element.style.setProperty("flex-grow", String(Math.max(1, block.end - block.first)));
      element.style.setProperty("--saved", positionIn(block, block.latest));
      showMarks(block.snapshots.map((s) => ({ ...s, left: positionIn(block, s.offset) })), (/** @type {Snapshot} */ s) => s.offset);
    },
  };
}

/**
 * Says how much of the log a restart would replay. That is only an upper bound, because the server also takes
 * snapshots that the API does not list.
 * @param {number} nextOffset
 * @param {Snapshot | undefined} latest
 * @returns {string}
 */
function replaySentence(nextOffset, latest) {
  if (latest === undefined) {
    return "No snapshot is listed yet. The server takes one when a new segment begins, at a clean shutdown, and on request. " +
      "It keeps others for recovery without listing them.";
  }
  const since = nextOffset - latest.offset;
  return since <= 0 ? "The latest snapshot covers all records, so a restart would replay no appends."
    : `${counted(since, "record was", "records were")} appended after the latest snapshot. A restart would replay at most those appends.`;
}

/**
 * Returns the panel with the strip. show takes null for the snapshots of a gateway.
 * @param {string} topic
 * @param {string} partition
 * @param {() => void} refresh loads the view again
 * @returns {{element: HTMLElement, show: (state: components["schemas"]["Partition"], snapshots: Snapshot[] | null, isAdmin: boolean) => void}}
 */
export function segmentPanel(topic, partition, refresh) {
  const strip = h("div", { class: "strip", role: "group" });
  const showBlocks = keyed(strip, blockElement);
  const [start, end, replay] = [h("span"), h("span"), h("p", { id: "replay" })];
  const segmentsKey = h("li", { class: "legend-segment" });
  const report = h("div", { class: "part", role: "status" });
  const take = action("Take a snapshot", report, async () => {
    await call("POST", "/snapshots", { topic, partition: Number(partition) });
    replace(report, h("p", { class: "note" }, "A snapshot was taken."));
    refresh();
  });
  const drawing = h("div", { class: "part" }, strip, h("div", { class: "strip-ends small faint" }, start, end),
    h("ul", { class: "legend small muted" }, segmentsKey, h("li", { class: "legend-snapshot" }, "Snapshot"), h("li", { class: "legend-recent" }, "After the latest snapshot")));
  const element = h("section", { class: "panel", "aria-label": "Segments and snapshots", hidden: true },
    h("div", { class: "links panel-head" }, h("h2", null, "Segments and snapshots"), take), report, drawing, replay);
  return {
    element,
    show({ segments, nextOffset }, snapshots, isAdmin) {
      element.hidden = false;
      drawing.hidden = snapshots === null;
      take.hidden = snapshots === null || !isAdmin;
      if (snapshots === null) {
        setText(replay, gatewayHasNone);
        return;
      }
      const latest = snapshots.at(-1);
      const blocks = stripBlocks(segments, snapshots);
      showBlocks(blocks.map((b) => ({ ...b, latest: latest?.offset ?? 0 })), (/** @type {Block} */ b) => b.first);
      setAttribute(strip, "aria-label", `${counted(segments.length, "segment")} and ${counted(snapshots.length, "snapshot")}`);
      setText(segmentsKey, blocks[0]?.segments > 1 ? `Up to ${count(blocks[0].segments)} segments` : "Segment");
      setText(start, `offset ${count(blocks[0]?.first ?? nextOffset)}`);
      setText(end, `next offset ${count(nextOffset)}`);
      setText(replay, replaySentence(nextOffset, latest));
    },
  };
}
