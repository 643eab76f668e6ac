// Moves a consumer's position in a partition, after it has said what that does.

/** @import { Unit } from "./permissions.js" */
/** @typedef {{first: number, end: number, unit: Unit, parents: number[], stored: number, done: number[][]}} Position
 *   the partition's offsets and what they count, the partitions from which it was split, the consumer's position, and its done ranges */
/** @typedef {{skipped: number, repeated: number}} Effect numbers of offsets */

import { ask } from "./actions.js";
import { call, get, path } from "./api.js";
import { h, setText } from "./dom.js";
import { count, counted, namePartitions } from "./format.js";
import { offsetUnit } from "./permissions.js";

/**
 * Asks for a new position, and sets it if the user agrees. If the consumer has moved meanwhile, so that the move would
 * not do what the question said, it asks again.
 * @param {string} topic
 * @param {string} consumer
 * @param {number} partition
 * @returns {Promise<HTMLElement | null>} a note about the move; null if there was none
 */
export async function move(topic, consumer, partition) {
  let asked = await readPosition(topic, consumer, partition);
  /** @type {number | undefined} */
  let to;

  for (let isMoving = false; ; isMoving = true) {
    to = await askForOffset(`Move "${consumer}" in partition ${partition} of "${topic}"?`, consumer, asked, to);
    if (to === undefined) {
      return null;
    }

    const now = await readPosition(topic, consumer, partition);
    const actual = effect(now, to);
    if (to >= now.first && keepsPromise(effect(asked, to), actual, isMoving)) {
      return setPosition(topic, consumer, partition, to, actual, now.unit);
    }
    asked = now;
  }
}

/**
 * Returns whether a move does what the user has agreed to. A consumer that keeps working would never allow exact
 * numbers, so the question about one that is known to be moving gives bounds instead.
 * @param {Effect} promised
 * @param {Effect} actual
 * @param {boolean} isMoving
 * @returns {boolean}
 */
export function keepsPromise(promised, actual, isMoving) {
  if (isMoving && promised.skipped > 0) {
    return actual.repeated === 0 && actual.skipped <= promised.skipped;
  }
  if (isMoving && promised.repeated > 0) {
    return actual.skipped === 0 && actual.repeated >= promised.repeated;
  }
  return actual.skipped === promised.skipped && actual.repeated === promised.repeated;
}

/**
 * @param {string} topic
 * @param {string} consumer
 * @param {number} partition
 * @returns {Promise<Position>}
 */
async function readPosition(topic, consumer, partition) {
  // The position comes last, because it changes fastest.
  const unit = await offsetUnit();
  const { earliestOffset: first, nextOffset: end, parents = [] } = await get(path`/topics/${topic}/partitions/${partition}?parents=true`);
  const { partitions } = await get(path`/topics/${topic}/consumers/${consumer}`);
  const { nextOffset: stored, done = "" } = partitions[partition];
  return { first, end: Math.max(end, stored), unit, parents, stored, done: parseRanges(done) };
}

/**
 * @param {string} topic
 * @param {string} consumer
 * @param {number} partition
 * @param {number} to
 * @param {Effect} effect
 * @param {Unit} unit
 * @returns {Promise<HTMLElement | null>}
 */
async function setPosition(topic, consumer, partition, to, { skipped, repeated }, unit) {
  if (skipped + repeated === 0) {
    return null;
  }

  // Without rewind, the server refuses a skip that the consumer has overtaken meanwhile, so nothing is repeated unasked.
  await call("PUT", path`/topics/${topic}/consumers/${consumer}/partitions/${partition}`, { nextOffset: to, rewind: repeated > 0 });
  const result = skipped > 0 ? `skips ${counted(skipped, unit)}` : `repeats ${counted(repeated, unit)}`;
  return h("p", { class: "note", id: "move-result" }, `Partition ${partition} was moved to offset ${count(to)}, which ${result}.`);
}

/**
 * Shows the dialog. Its field is empty at first, so that Enter alone moves nothing.
 * @param {string} question
 * @param {string} consumer
 * @param {Position} at
 * @param {number | undefined} earlier the answer to an earlier question, since which the consumer has moved
 * @returns {Promise<number | undefined>} undefined if the user has cancelled
 */
async function askForOffset(question, consumer, at, earlier) {
  const { first, end, unit, parents, stored } = at;
  const isMoving = earlier !== undefined;
  /** @type {HTMLInputElement} */
  const input = h("input", { id: "move-offset", type: "number", min: first, max: end, value: earlier, required: true, oninput: explain });
  const consequence = h("p", { class: "note wait", id: "move-consequence", role: "status" });

  function explain() {
    setText(consequence, input.validity.valid
      ? describeEffect(consumer, effect(at, input.valueAsNumber), unit, isMoving)
      : `Enter an offset from ${count(first)} to ${count(end)}.`);
  }

  explain();
  const now = Math.max(first, stored);
  const waiting = effect(at, end).skipped;
  const ahead = end - now - waiting;
  const standing = h("p", null, `The consumer is at offset ${count(now)}, and ${counted(waiting, `${unit} is`, `${unit}s are`)} waiting. `,
    ahead > 0 && `${counted(ahead, `later ${unit} is`, `later ${unit}s are`)} already processed. `, `The partition begins at offset ${count(first)}.`);

  // The note takes the focus, so that a second Enter does not agree to a question that nobody has read.
  const changed = isMoving && h("p", { class: "note lost", id: "move-changed", tabindex: "-1", autofocus: true },
    "Nothing was moved, because the position changed while the question was open. Check the new numbers.");
  const agreed = await ask(question, "Move", changed, standing, parents.length > 0 && parentsNote(parents), h("label", null, "Resume at offset", input), consequence);
  return agreed ? input.valueAsNumber : undefined;
}

/**
 * Returns the advice for an added partition. It waits only for a parent that has already been moved back.
 * @param {number[]} parents
 * @returns {HTMLElement}
 */
function parentsNote(parents) {
  const names = namePartitions(parents);
  return h("p", { class: "note wait", id: "move-parents" }, `This partition was added, and the older records of its keys are in ${names}. `,
    `To repeat those too, move ${names} back first${parents.length > 1 ? ", in that order" : ""}. Otherwise they can arrive after newer records of their keys.`);
}

/**
 * @param {string} consumer
 * @param {Effect} effect
 * @param {Unit} unit
 * @param {boolean} isMoving
 * @returns {string}
 */
function describeEffect(consumer, { skipped, repeated }, unit, isMoving) {
  if (skipped > 0) {
    return `This skips ${isMoving ? "up to " : ""}${counted(skipped, unit)}, ${unit === "offset" ? "whose records" : "which"} "${consumer}" will not receive.`;
  }
  if (repeated > 0) {
    const records = `${unit === "offset" ? "the records at " : ""}${counted(repeated, unit)}`;
    return `The consumer "${consumer}" will receive ${records} again${isMoving ? ", and also those that it processes until you confirm" : ""}.`;
  }
  return "This neither skips nor repeats a record.";
}

/**
 * Counts the records that a move to an offset skips, and those that it repeats. Records that are done are not skipped, and
 * a move that does not go forward repeats all of them.
 * @param {Position} at
 * @param {number} to
 * @returns {Effect}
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
