// Looks the text of a search up as an event id and as an idempotency key.

import { announce } from "./announce.js";
import { get, Problem, path, query, token } from "./api.js";
import { h, replace } from "./dom.js";
import { recordLink } from "./exports.js";
import { commandLine, withURL } from "./prose.js";
import { story } from "./story.js";
import { pastFailure } from "./view.js";

/**
 * Returns the story of the record that a text names. An idempotency key is not part of its record, so the search of the
 * records does not find it. If the lookup fails or cannot be complete, the element therefore says so.
 * @param {string} topic
 * @param {(erased: boolean) => void} changed
 * @returns {{element: HTMLElement, find: (text: string | undefined) => void, load: (signal: AbortSignal) => Promise<void>}}
 */
export function namedRecord(topic, changed) {
  // This is no live region, because a story changes with each delivery attempt.
  const element = h("div", { class: "part", id: "event-found" });
  let abort = new AbortController();
  /** @type {ReturnType<typeof story> | null} */
  let told = null;

  async function tell(/** @type {string} */ text, /** @type {AbortSignal} */ signal) {
    try {
      const position = await positionOf(topic, { eventId: text }, signal) ?? await positionOf(topic, { idempotencyKey: text }, signal);
      const found = position && story(topic, position, h("code", null, text), changed);
      await found?.load(signal);
      const download = position && await recordLink(topic, position, signal);
      signal.throwIfAborted();
      told = found;
      replace(element, found?.element ?? unknownNote(topic), download);
      announce(element.querySelector("p").textContent);
    } catch (error) {
      if (!signal.aborted) {
        replace(element, failedNote(error));
        announce(element.querySelector("p").textContent);
      }
    }
  }

  return {
    element,
    find(text) {
      abort.abort();
      abort = new AbortController();
      told = null;
      replace(element);
      if (text !== undefined) {
        tell(text, abort.signal);
      }
    },
    async load(signal) {
      await told?.load(signal);
    },
  };
}

/**
 * Returns where the record with an id or key is; null if the server knows none.
 * @param {string} topic
 * @param {{eventId: string} | {idempotencyKey: string}} name
 * @param {AbortSignal} signal
 * @returns {Promise<{partition: number, offset: number} | null>}
 */
async function positionOf(topic, name, signal) {
  try {
    const { partition, offset } = await get(path`/topics/${topic}/story` + query(name), signal);
    return { partition, offset };
  } catch (error) {
    // A text that the server refuses cannot be a key.
    if (error instanceof Problem && (error.code === "unknown-key" || error.code === "malformed-request")) {
      return null;
    }
    throw error;
  }
}

/**
 * @param {string} topic
 * @returns {HTMLElement}
 */
function unknownNote(topic) {
  return h("p", { class: "muted small unknown-key" }, token() === "" ? "The server remembers no such event id or idempotency key." : [
    "The server remembers no such event id, and no such idempotency key among those that your token can search. To search the senders that have their own keys, an admin can run ",
    h("code", null, withURL(commandLine("story", "--idempotency-key KEY", topic))), ".",
  ]);
}

/**
 * @param {unknown} error
 * @returns {HTMLElement[]}
 */
function failedNote(error) {
  const what = "The search below covers only the records' keys, values and headers, so it does not find an idempotency key.";
  return error instanceof Problem && error.code === "unsupported"
    ? [h("p", { class: "note wait small" }, `This server cannot look up event ids and idempotency keys. ${what}`)]
    : [h("p", { class: "note wait small" }, `The text could not be looked up as an event id or idempotency key. ${what}`), pastFailure(error)];
}
