// Reads sources, pushes and dead letters. They are settings that most topics and consumers do not have.

/** @import { Scope } from "./permissions.js" */

import { get, Problem } from "./api.js";
import { hasScope } from "./permissions.js";

const absentFor = 15_000; // ms until a missing setting is asked for again

/**
 * Returns a function that reads the setting at an API path. It gives "none" if there is no such setting, and
 * "forbidden" if the token lacks the scope. It asks rarely for a missing setting, because the server counts and logs
 * such requests.
 * @template T
 * @param {string} at
 * @param {Scope} scope
 * @param {string} topic
 * @returns {(signal: AbortSignal) => Promise<T | "none" | "forbidden">}
 */
export function setting(at, scope, topic) {
  let absentUntil = 0;
  return async (signal) => {
    if (!await hasScope(scope, topic)) {
      return "forbidden";
    }
    if (performance.now() < absentUntil) {
      return "none";
    }

    try {
      return await get(at, signal);
    } catch (error) {
      const code = error instanceof Problem ? error.code : "";
      if (!["unknown-source", "unknown-push", "unsupported"].includes(code)) {
        throw error;
      }
      absentUntil = code === "unsupported" ? Infinity : performance.now() + absentFor;
      return "none";
    }
  };
}
