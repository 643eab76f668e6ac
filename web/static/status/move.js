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
  const at = path`/topics/${topic}/consumers/${consumer}`;
  const { partitions } = await get(at);
  const { earliestOffset: first, nextOffset: end } = await get(path`/topics/${topic}/partitions/${partition}`);
  const now = Math.max(first, partitions[partition].nextOffset);
  /** @type {HTMLInputElement} */
  const input = h("input", { id: "move-offset", type: "number", min: first, max: end, value: Math.min(now + 1, end), required: true, oninput: explain });
  const consequence = h("p", { class: "note wait", id: "move-consequence", role: "status" });

  function explain() {
    const by = input.valueAsNumber - now;
    setText(consequence, !input.validity.valid ? `Give an offset from ${count(first)} to ${count(end)}.`
      : by > 0 ? `This skips ${counted(by, "record")}, which ${consumer} will not get.`
        : by < 0 ? `${consumer} gets ${counted(-by, "record")} again.` : "The position stays where it is.");
  }

  explain();
  const standing = h("p", null, `It is at offset ${count(now)}, and ${counted(end - now, "record waits", "records wait")}. The partition begins at offset ${count(first)}.`);
  if (await ask(`Move ${consumer} in ${topic}/${partition}?`, "Move", standing, h("label", null, "Go on at offset", input), consequence) && input.valueAsNumber !== now) {
    // Without rewind, the server refuses a skip that the consumer has overtaken meanwhile, so nothing is repeated unasked.
    await call("PUT", `${at}/partitions/${partition}`, { nextOffset: input.valueAsNumber, rewind: input.valueAsNumber < now });
  }
}
