// The line that says where the second copy in a bucket stands.

import { setAttribute, setText } from "./dom.js";
import { ago, count, dateTime, duration } from "./format.js";

/**
 * The member bucket of an event of GET /events.
 * @typedef {object} Bucket
 * @property {string} url
 * @property {"starting" | "standby" | "writer" | "stopped"} role
 * @property {boolean} reachable
 * @property {number} slot
 * @property {string} writer
 * @property {number} silenceMs
 * @property {number} uncopiedMs
 * @property {string} [baseAt]
 * @property {string} [restoreFrom]
 */

// An idle writer writes every five seconds, so a longer silence is worth a word.
const usualSilenceMs = 7000;

/**
 * @param {Bucket} b
 * @returns {string}
 */
function standing(b) {
  if (b.role === "standby") {
    const silence = b.silenceMs > usualSilenceMs ? `, which has been silent for ${duration(b.silenceMs)},` : "";
    return `Standby: replicating from ${b.writer}${silence} through ${b.url}`;
  }
  if (b.role !== "writer") {
    return `Second copy in ${b.url}: ${b.role === "starting" ? "catching up" : "this server no longer writes to it"}`;
  }
  if (b.uncopiedMs >= 1000) {
    return `Second copy in ${b.url}: replication is behind by ${duration(b.uncopiedMs)}`;
  }
  return `Second copy in ${b.url}: ${b.reachable ? "up to date" : "cannot be reached"}`;
}

/**
 * Shows the line for the newest event, if the server has a bucket. Without an event, it hides the line.
 * @param {{at: string, bucket?: Bucket} | null} event
 * @returns {void}
 */
export function showBucket(event) {
  const line = document.getElementById("bucket");
  const b = event?.bucket;
  setAttribute(line, "hidden", b === undefined);
  if (event === null || b === undefined) {
    return;
  }
  const parts = [
    standing(b),
    `log slot ${count(b.slot)}`,
    b.baseAt && `last base (full copy) ${ago(b.baseAt, Date.parse(event.at))}`,
    b.restoreFrom && `can restore back to ${dateTime(b.restoreFrom)}`,
  ];
  setText(line, parts.filter(Boolean).join(" · "));
}
