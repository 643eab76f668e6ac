// The push of a consumer: its settings, what holds it up, the last attempts, and pause and resume.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Deletions } from "./deletions.js" */
/** @import { Unit } from "./permissions.js" */
/** @typedef {components["schemas"]["Push"]} Push */
/** @typedef {components["schemas"]["PushAttempt"] & import("./labels.js").Label} Attempt */
/** @typedef {components["schemas"]["ConsumerPosition"]} Position */
/** @typedef {{open: number, complete: boolean}} Letters */
/** @typedef {{code: string, level: string, sentence: string, advice: string, topic?: string, consumer?: string, partition?: number, times?: number, cause?: string}} Finding */
/** @typedef {{id: string, text: string, finding?: Finding, record?: {partition: number, offset: number}}} Obstacle */

import { call, path } from "./api.js";
import { aboutTarget } from "./delivery.js";
import { breakable, facts, h, keyed, replace, setAttribute, setText } from "./dom.js";
import { count, counted, duration, moment, namePartitions, position, until } from "./format.js";
import { labeller } from "./labels.js";
import { needsScope, offsetUnit } from "./permissions.js";
import { singlePress } from "./press.js";
import { localTimes, setAdvice } from "./prose.js";
import { accepted, outcome } from "./resend.js";
import { setting } from "./settings.js";
import { address, pastFailure, table } from "./view.js";

const shownPartitions = 5; // of those that fail

const attemptKey = (/** @type {components["schemas"]["PushAttempt"]} */ a) => `${a.at} ${a.partition} ${a.offset}`;

/**
 * Returns the panel of a consumer's push. It is hidden while there is none. read gives what load takes.
 * @param {string} topic
 * @param {string} consumer
 * @param {Deletions} deletions
 * @param {() => void} refresh loads the view again, and drops the answers that are under way
 * @returns {{
 *   element: HTMLElement, read: (signal: AbortSignal) => Promise<Push | "none" | "forbidden">,
 *   load: (now: Push | "none" | "forbidden", letters: Letters | null, positions: Position[], signal: AbortSignal) => Promise<void>,
 *   show: (findings: Finding[]) => void,
 * }}
 */
export function push(topic, consumer, deletions, refresh) {
  const at = path`/topics/${topic}/consumers/${consumer}/push`;
  /** @type {ReturnType<typeof setting<Push>>} */
  const read = setting(at, "admin", topic);
  /** @type {Finding[]} */
  let findings = [];
  let paused = false;
  const state = h("span", { id: "push-state" });
  const trouble = h("div", { class: "part" });
  const pause = h("button", { type: "button", id: "push-pause", ...singlePress(() => setPaused(!paused)) });
  const retry = h("button", { type: "button", id: "push-retry", ...singlePress(() => setPaused(false)) }, "Retry now");
  const target = h("code");
  const about = facts(["Rate", "Signature", "Timeout", "Maximum backoff", "Dead letters"]);
  const load = facts(["Concurrency", "Current limit", "In flight", "Failing", "Completed out of order"], { id: "push-load" });
  const filter = h("p", { class: "muted small" });
  const notes = h("div", { class: "part", id: "push-obstacles" });
  const showNotes = keyed(notes, () => obstacleNote(topic));
  const attempts = attemptTable(topic);
  const attemptsHead = h("h3", { hidden: true }, "Recent attempts");
  const labelled = labeller(topic, deletions);
  const hint = needsScope("admin", "To show a push, to resend or dismiss dead letters, and to move positions, the page");
  const section = h("section", { class: "panel", "aria-label": "Push" },
    h("div", { class: "links panel-head" }, h("h2", null, "Push ", state), h("div", { class: "links" }, retry, pause)), trouble, notes,
    h("p", null, "The server posts each record to a URL at ", target, ". The URL's path is not shown, because it may hold a secret."), filter,
    load.element, about.element, attemptsHead, attempts.element);
  const element = h("div", { hidden: true }, section, hint);

  async function setPaused(/** @type {boolean} */ wanted) {
    try {
      await call("PATCH", at, { paused: wanted });
      replace(trouble);
    } catch (error) {
      replace(trouble, pastFailure(error));
    }
    refresh();
  }

  return {
    element, read,
    show(own) {
      findings = own;
    },
    async load(now, letters, positions, signal) {
      const unit = await offsetUnit();
      element.hidden = now === "none";
      hint.hidden = now !== "forbidden";
      section.hidden = typeof now === "string";
      if (typeof now === "string") {
        return;
      }
      paused = now.paused;
      const failing = now.partitions.some((p) => p.failures > 0);
      const blocked = failing || findings.some((f) => f.code === "push-blocked");
      const unsettled = letters !== null && (letters.open > 0 || !letters.complete);
      const concern = (paused && "paused") || (blocked && "blocked") || (unsettled && `${letters.open > 0 ? "has" : "may have"} dead letters`);
      const late = findings.some((f) => f.code === "push-behind");
      setText(state, concern || (now.partitions.some((p) => p.lag > 0) ? "behind" : "up to date"));
      setAttribute(state, "class", `tag ${concern || late ? "wait" : "good"}`);
      setText(pause, paused ? "Resume" : "Pause");
      retry.hidden = paused || !failing;
      showNotes(obstacles(now, findings, positions, unit), (/** @type {Obstacle} */ o) => o.id);
      setText(target, now.target);
      const places = Object.entries(now.filter ?? {}).map(([place, texts]) => `${place} is ${texts.map((text) => JSON.stringify(text)).join(" or ")}`);
      const skips = places.length === 0 ? "" : `The push skips a record unless ${places.join(", and ")}.`;
      if (filter.textContent !== skips) {
        replace(filter, breakable(skips));
      }
      about.set({
        Rate: rateOf(now.rate ?? 0), Signature: now.secretCount === 0 ? "none" : now.preset, Timeout: duration(now.timeoutMs), "Maximum backoff": duration(now.maxDelayMs),
        "Dead letters": now.deadLetterTopic === null ? "none" : `to "${now.deadLetterTopic}" after ${counted(now.maxAttempts, "failure")}`,
      });
      const total = (/** @type {(p: Push["partitions"][number]) => number} */ of) => count(now.partitions.reduce((n, p) => n + of(p), 0));
      load.set({
        Concurrency: count(now.concurrency), "Current limit": count(now.limit ?? now.concurrency),
        "In flight": total((p) => p.underWay), Failing: total((p) => p.failing), "Completed out of order": total((p) => offsetsIn(p.done)),
      });
      // Successes soon fill the last attempts, and the failures matter most.
      const lost = now.partitions.flatMap((p) => p.lastFailure ?? []).filter((f) => !now.attempts.some((a) => attemptKey(a) === attemptKey(f)));
      const shown = await labelled([...now.attempts, ...lost.slice(0, shownPartitions)], null, signal);
      attemptsHead.hidden = shown.length === 0;
      attempts.show(shown);
    },
  };
}

/**
 * @param {string} topic
 * @returns {{element: HTMLElement, show: (attempts: Attempt[]) => void}}
 */
function attemptTable(topic) {
  /** @type {{id: string, name: string, text: (a: Attempt) => string, by?: (a: Attempt) => number, to?: (a: Attempt) => unknown[], wide?: boolean, verbatim?: boolean}[]} */
  const columns = [
    { id: "at", name: "Time", by: (a) => Date.parse(a.at), text: (a) => moment(a.at) },
    { id: "record", name: "Record", text: (a) => a.name, to: (a) => ["story", topic, a.partition, a.offset] },
    { id: "event", name: "Type or value", text: (a) => a.about, verbatim: true },
    { id: "answer", name: "Response", text: (a) => [`${accepted(a) ? "Delivered" : "Failed"} (${outcome(a)})`, a.answer].filter(Boolean).join(" · "), verbatim: true },
    { id: "position", name: "Position", text: position, wide: true },
    { id: "id", name: "Id", text: (a) => a.id, wide: true, verbatim: true },
    { id: "took", name: "Duration", by: (a) => a.durationMs, text: (a) => `${count(a.durationMs)} ms`, wide: true },
  ];
  return table({
    name: "attempts", columns, key: attemptKey, sort: "at", ask: undefined, search: undefined, cards: true,
    failed: (/** @type {Attempt} */ a) => !accepted(a), empty: "This server has made no delivery attempts since it started.",
  });
}

/**
 * Returns a note about what holds a consumer up. If that is a record, the note links to its story.
 * @param {string} topic
 * @returns {{element: HTMLElement, update: (obstacle: Obstacle) => void}}
 */
export function obstacleNote(topic) {
  const [words, advice, story] = [h("span"), h("span"), h("a", null, "Show the record")];
  return {
    element: h("p", { class: "note wait" }, words, " ", advice, " ", story),
    update({ text, finding, record }) {
      setText(words, localTimes(text));
      setAdvice(advice, finding?.advice ?? "", finding);
      story.hidden = record === undefined;
      setAttribute(story, "href", record && address("story", topic, record.partition, record.offset));
    },
  };
}

/**
 * Says what holds a push up.
 * @param {Push} now
 * @param {Finding[]} findings those about this push
 * @param {Position[]} positions
 * @param {Unit} unit
 * @returns {Obstacle[]}
 */
function obstacles(now, findings, positions, unit) {
  const isCurrent = (/** @type {Finding} */ f) => now.paused || f.code !== "push-left-paused"; // findings are a few seconds old
  const others = findings.filter((f) => f.partition === undefined && isCurrent(f)).map((f) => ({ id: f.code, text: f.sentence, finding: f }));
  if (now.paused) {
    const explained = now.pausedBecause === "restored" || findings.some((f) => f.code === "push-left-paused");
    return explained ? others : [{ id: "paused", text: "The push is paused. Records wait until it is resumed, but retention can still delete them." }, ...others];
  }
  const target = findings.find((f) => aboutTarget(f) && f.partition !== undefined);
  if (target !== undefined) { // naming a record would blame its customer
    return [{ id: "target", text: target.sentence, finding: target }, ...others];
  }
  // A finding with a partition describes only one failure. The lines describe all, and one of them gets its advice.
  const failing = now.partitions.filter((p) => p.failures > 0);
  const lines = failing.slice(0, shownPartitions).map((p) => ({
    id: `partition ${p.partition}`, record: p.lastFailure ?? { partition: p.partition, offset: p.nextOffset },
    text: describeFailure(p, now.concurrency, positions, unit), finding: findings.find((f) => f.partition === p.partition),
  }));
  const rest = failing.length - lines.length;
  return [...lines, ...(rest > 0 ? [{ id: "rest", text: `Records are failing in ${counted(rest, "more partition")}.` }] : []), ...others];
}

/**
 * Says which record of a partition fails, how, and what it holds up.
 * @param {Push["partitions"][number]} p
 * @param {number} concurrency
 * @param {Position[]} positions
 * @param {Unit} unit
 * @returns {string}
 */
function describeFailure(p, concurrency, positions, unit) {
  const last = p.lastFailure;
  const offset = last?.offset ?? p.nextOffset;
  const record = `Offset ${count(offset)}`;
  const heldUp = positions.filter(({ waitsFor }) => waitsFor?.partition === p.partition && offset < waitsFor.offset).map((added) => added.partition);
  return [
    concurrency > 1 ? `${record} of partition ${p.partition} is failing.` : `${record} blocks partition ${p.partition}, where ${counted(p.lag, `${unit} is`, `${unit}s are`)} waiting.`,
    last?.key !== undefined && `Its key is ${JSON.stringify(last.key)}.`,
    `It has failed ${p.failures === 1 ? "once" : `${count(p.failures)} times`}${last ? `, most recently at ${moment(last.at)} (${outcome(last)})` : ""}.`,
    `Next attempt: ${until(p.retryAt)}.`,
    heldUp.length > 0 && `It also holds up all records in the added ${namePartitions(heldUp)}, whatever their keys.`,
    p.failing > 1 && `${counted(p.failing - 1, "more record is", "more records are")} failing in this partition.`,
  ].filter(Boolean).join(" ");
}

/**
 * Returns a push's rate in the unit in which it was most likely set.
 * @param {number} perSecond
 * @returns {string}
 */
function rateOf(perSecond) {
  if (perSecond === 0) {
    return "unlimited";
  }
  return perSecond >= 10 || Number.isInteger(perSecond) ? `${count(perSecond)} per second` : `${Number((60 * perSecond).toFixed(2))} per minute`;
}

/**
 * Returns the number of offsets in ranges such as 9-40,42.
 * @param {string | undefined} ranges
 * @returns {number}
 */
function offsetsIn(ranges) {
  return (ranges?.split(",") ?? []).map((range) => range.split("-").map(Number)).reduce((n, [first, last = first]) => n + last - first + 1, 0);
}
