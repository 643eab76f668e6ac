// What only an admin may read and do. Sources, pushes and dead letters are settings that most topics
// and consumers do not have.

import { get, Problem, path, token } from "./api.js";
import { h } from "./dom.js";
import { anotherToken } from "./view.js";

const absentFor = 15_000; // ms until a missing setting is asked for again

/**
 * Returns a function that reads the setting at an API path. It gives "none" if there is no such
 * setting, and "forbidden" if the token may not see it. It repeats such requests rarely or never,
 * because the server counts and logs them.
 * @template T
 * @param {string} at
 * @returns {(signal: AbortSignal) => Promise<T | "none" | "forbidden">}
 */
export function setting(at) {
  /** @type {"none" | "forbidden"} */
  let answer = "none";
  let validUntil = 0;
  return async (signal) => {
    if (performance.now() < validUntil) {
      return answer;
    }
    try {
      return await get(at, signal);
    } catch (error) {
      const code = error instanceof Problem ? error.code : "";
      if (!["unknown-source", "unknown-push", "unsupported", "forbidden"].includes(code)) {
        throw error;
      }
      answer = code === "forbidden" ? "forbidden" : "none";
      validUntil = code.startsWith("unknown-") ? performance.now() + absentFor : Infinity;
      return answer;
    }
  };
}

/** @type {Map<string, boolean>} by token and topic */
const administers = new Map();

/**
 * Returns whether the token has the scope admin for a topic. No route tells, so it tries one that needs it.
 * @param {string} topic
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
export async function isAdmin(topic, signal) {
  const key = `${token()} ${topic}`;
  const known = administers.get(key) ?? await setting(path`/topics/${topic}/source`)(signal) !== "forbidden";
  administers.set(key, known);
  return known;
}

/** @type {string[] | undefined} */
let capabilities;

/**
 * Returns whether the server has a capability.
 * @param {string} capability
 * @returns {Promise<boolean>}
 */
export async function serverCan(capability) {
  capabilities ??= (await get("/limits")).capabilities;
  return capabilities?.includes(capability) ?? false;
}

/**
 * Returns a note that something needs the scope admin, with a button that asks for another token. It is hidden at first.
 * @param {string} what
 * @returns {HTMLElement}
 */
export function needsAdmin(what) {
  return h("p", { class: "muted small needs-admin", hidden: true }, `${what} needs a token with the admin scope. `, anotherToken());
}
