// Moves a consumer's position in a partition, after it has said what that does.

import { ask } from "./actions.js";
import { call, get, path } from "./api.js";
import { h, setText } from "./dom.js";
import { count, counted } from "./format.js";

/**
 * Asks for a new position, and sets it if the user agrees.
 * @param {string} topic
 * @param {string} consumer
 * @param {number} partition
 * @returns {Promise<void>}
 */
export async function move(topic, consumer, partition) {
  const url = path`/topics/${topic}/consumers/${consumer}`;
  const { partitions } = await get(url);
  const { earliestOffset: first, nextOffset: end } = await get(path`/topics/${topic}/partitions/${partition}`);
  const { nextOffset: stored, done = "" } = partitions[partition];
  const at = { first, stored, done: parseRanges(done) };
  const now = Math.max(first, stored);
  /** @type {HTMLInputElement} */
  const input = h("input", { id: "move-offset", type: "number", min: first, max: end, value: Math.min(now + 1, end), required: true, oninput: explain });
  const consequence = h("p", { class: "note wait", id: "move-consequence", role: "status" });

  function explain() {
    const { skipped, repeated } = effect(at, input.valueAsNumber);
    setText(consequence, !input.validity.valid ? `Enter an offset from ${count(first)} to ${count(end)}.`
      : skipped > 0 ? `This skips ${counted(skipped, "record")}, which "${consumer}" will not receive.`
        : repeated > 0 ? `The consumer "${consumer}" will receive ${counted(repeated, "record")} again.` : "This neither skips nor repeats a record.");
  }

  explain();
  const waiting = effect(at, end).skipped;
  const ahead = end - now - waiting;
  const standing = h("p", null, `The consumer is at offset ${count(now)}, and ${counted(waiting, "record is waiting", "records are waiting")}. `,
    ahead > 0 && `${counted(ahead, "later record is", "later records are")} already processed. `, `The partition begins at offset ${count(first)}.`);
  if (await ask(`Move "${consumer}" in partition ${partition} of "${topic}"?`, "Move", standing, h("label", null, "Resume at offset", input), consequence)) {
    const { skipped, repeated } = effect(at, input.valueAsNumber);
    if (skipped + repeated > 0) {
      // Without rewind, the server refuses a skip that the consumer has overtaken meanwhile, so nothing is repeated unasked.
      await call("PUT", `${url}/partitions/${partition}`, { nextOffset: input.valueAsNumber, rewind: repeated > 0 });
    }
  }
}

/**
 * Counts the records that a move to an offset skips, and those that it repeats. Records that are done are not skipped, and
 * a move that does not go forward repeats all of them.
 * @param {{first: number, stored: number, done: number[][]}} at the partition's first offset, the position, and its done ranges
 * @param {number} to
 * @returns {{skipped: number, repeated: number}}
 */
function effect({ first, stored, done }, to) {
  const doneBetween = (/** @type {number} */ from, /** @type {number} */ end) =>
    done.reduce((sum, [low, high]) => sum + Math.max(0, Math.min(high + 1, end) - Math.max(low, from)), 0);
  const now = Math.max(first, stored);
  return to > stored
    ? { skipped: to - now - doneBetween(now, to), repeated: 0 }
    : { skipped: 0, repeated: now - to + doneBetween(now, Infinity) };
}

/**
 * @param {string} text such as 5-7,9
 * @returns {number[][]} the first and last offset of each range
 */
function parseRanges(text) {
  return text.split(",").filter(Boolean).map((range) => {
    const [low, high = low] = range.split("-").map(Number);
    return [low, high];
  });
}
