// The overview's panel about delivery: which consumers are behind, since when, and whether they are catching up.

/** @import { Finding } from "./push.js" */
/**
 * @typedef {{
 *   topic: string, name: string, push: boolean, state: "active" | "paused" | "unattended", lag: number, oldestWaitingAt: string,
 *   lagPerSecond?: number, doneInMs?: number, scheduled?: boolean, workerSeenAt?: string,
 * }} Behind openapi.ConsumerDelivery
 */
/** @typedef {{consumers: number, behind: number, complete: boolean, furthest: Behind[]}} Delivery */
/** @typedef {{delivery?: Delivery, findings: Finding[]}} Status */
/** @typedef {{tag: string, text: string}} Outlook */
/** @typedef {Behind & Outlook & {waited: number, urgent: boolean}} Row */

import { action } from "./actions.js";
import { call, get, path, query } from "./api.js";
import { h, replace, setAttribute, setText } from "./dom.js";
import { age, count, counted, duration, moment, nearly, rate } from "./format.js";
import { hiddenWithToken, mayChangeVisibleConsumers } from "./permissions.js";
import { table } from "./view.js";

/**
 * The outlook of a push, by the cause of its finding. Without a text, the figures speak.
 * @type {Record<string, {tag: string, text?: string}>}
 */
const byCause = {
  "target-fails": { tag: "target failing", text: "No records are being delivered." },
  "target-overloaded": { tag: "overloaded" },
  "keys-fail": { tag: "keys failing", text: "Some records cannot be delivered." },
  "key-busy": { tag: "busy key" },
  "window-full": { tag: "window full", text: "Later records are waiting for earlier ones to be delivered." },
};

/** Whether a finding blames the target of a push, and no single record. */
export const aboutTarget = (/** @type {Finding} */ f) => f.cause?.startsWith("target-") === true;

/**
 * Says how a consumer that is behind will get on.
 * @param {Behind} c
 * @param {{code: string, cause?: string}[]} findings its open ones
 * @returns {Outlook}
 */
export function outlook(c, findings) {
  if (c.state === "paused") {
    return { tag: "paused", text: "Records wait until the push is resumed." };
  }
  if (c.state === "unattended" && c.scheduled) {
    return { tag: "scheduled", text: "Records wait until the consumer's next run." };
  }
  if (c.state === "unattended") {
    return { tag: "no worker", text: c.workerSeenAt === undefined ? "No worker is polling for records." : `No worker has polled since ${moment(c.workerSeenAt)}.` };
  }
  const cause = byCause[findings.find((f) => f.cause !== undefined)?.cause ?? ""];
  const held = findings.find((f) => f.code === "push-blocked" || f.code === "consumer-stuck");
  if (cause === undefined && held !== undefined) {
    return { tag: held.code === "push-blocked" ? "blocked" : "stuck", text: "One record is holding up later ones." };
  }
  return { ...trend(c), ...cause };
}

/**
 * Describes the figures. Only the server gives an estimate, because a falling lag alone promises nothing.
 * @param {Behind} c
 * @returns {Outlook}
 */
function trend({ lagPerSecond: growth, doneInMs }) {
  if (growth === undefined) {
    return { tag: "running", text: "Measuring progress…" };
  }
  if (doneInMs !== undefined) {
    return { tag: "catching up", text: `Done in about ${nearly(doneInMs)}.` };
  }
  const change = Math.abs(growth) < 1 ? `${count(Math.round(60 * Math.abs(growth)))} per minute` : `${rate(Math.abs(growth))} per second`;
  if (growth < 0) {
    return { tag: "running", text: `The lag is falling by ${change}, but the longest wait is not.` };
  }
  return growth === 0 ? { tag: "not catching up", text: "On average, the lag is not changing." } : { tag: "falling behind", text: `The lag is growing by ${change}.` };
}

/**
 * Returns a button that marks a consumer as scheduled, or removes the mark.
 * @param {string} topic
 * @param {string} consumer
 * @param {boolean} scheduled what the button sets
 * @param {HTMLElement} report gets an error
 * @param {() => void} [done]
 * @returns {HTMLButtonElement}
 */
export function scheduleButton(topic, consumer, scheduled, report, done) {
  return action(scheduled ? "Mark as scheduled" : "Unmark as scheduled", report, async () => {
    await call("PATCH", path`/topics/${topic}/consumers/${consumer}`, { scheduled });
    replace(report);
    done?.();
  });
}

/**
 * Returns the button that marks the consumer of a finding as scheduled. Every token sees the finding, so the button stays
 * hidden unless this one may change the consumer.
 * @param {string} topic
 * @param {string} consumer
 * @param {HTMLElement} report gets an error
 * @returns {HTMLButtonElement}
 */
export function scheduleButtonIfAllowed(topic, consumer, report) {
  const button = hiddenWithToken(scheduleButton(topic, consumer, true, report));
  if (button.hidden) {
    mayChangeConsumer(topic, consumer).then((isAllowed) => {
      button.hidden = !isAllowed;
    }, () => {}); // the consumer's own page has the button too
  }
  return button;
}

/**
 * @param {string} topic
 * @param {string} consumer
 * @returns {Promise<boolean>}
 */
async function mayChangeConsumer(topic, consumer) {
  if (!await mayChangeVisibleConsumers(topic)) {
    return false;
  }

  /** @type {{items: {name: string}[]}} */
  const { items } = await get(path`/topics/${topic}/consumers` + query({ limit: 1000 }));
  return items.some((c) => c.name === consumer);
}

/**
 * Sums delivery up in a sentence. It never says that all is delivered if the server could not look everywhere.
 * @param {Delivery} delivery
 * @returns {string}
 */
export function summary({ consumers, behind, complete }) {
  const some = consumers === 1 ? "The consumer is behind." : `${count(behind)} of ${count(consumers)} consumers ${behind === 1 ? "is" : "are"} behind.`;
  if (!complete) {
    return `${behind > 0 ? `${some} ` : ""}The server could not check all consumers.`;
  }
  return behind > 0 ? some : consumers === 1 ? "The consumer is up to date." : `All ${counted(consumers, "consumer")} are up to date.`;
}

/**
 * Returns the panel. It is hidden while there is no consumer.
 * @returns {{element: HTMLElement, show: (status: Status) => void}}
 */
export function deliveryPanel() {
  /** @type {{id: string, name: string, text?: (c: Row) => string, by?: (c: Row) => number, to?: (c: Row) => string[], tag?: (c: Row) => object}[]} */
  const columns = [
    { id: "name", name: "Consumer", text: (c) => c.name, to: (c) => ["consumers", c.topic, c.name] },
    { id: "topic", name: "Topic", text: (c) => c.topic, to: (c) => ["topics", c.topic] },
    { id: "lag", name: "Lag", by: (c) => c.lag, text: (c) => count(c.lag) },
    { id: "waited", name: "Longest wait", by: (c) => c.waited, text: (c) => duration(c.waited) },
    { id: "state", name: "State", tag: (c) => ({ text: c.tag, tone: c.urgent ? "wait" : "" }) },
    { id: "outlook", name: "Outlook", text: (c) => c.text },
  ];
  const list = table({
    name: "consumers that are behind", columns: columns.map((c) => ({ ...c, fixed: true })), key: (/** @type {Row} */ c) => `${c.topic} ${c.name}`,
    sort: "by the server", ask() {}, search: undefined, empty: "", cards: true,
    holds: false, // the rows must agree with the summary above them
  });
  const said = h("a", { href: "#/consumers", id: "delivery-summary" });
  const rest = h("p", { class: "muted small" });
  const element = h("section", { class: "panel delivery", "aria-label": "Delivery", hidden: true },
    h("div", { class: "lanes-head" }, h("h2", null, "Delivery"), said), list.element, rest);
  return {
    element,
    show({ delivery, findings }) {
      element.hidden = delivery === undefined;
      if (delivery === undefined) {
        return;
      }
      setText(said, summary(delivery));
      setAttribute(said, "data-well", delivery.complete && delivery.behind === 0);
      list.element.hidden = delivery.behind === 0;
      list.show(delivery.furthest.map((c) => {
        const own = findings.filter((f) => f.topic === c.topic && f.consumer === c.name && f.level !== "over");
        return { ...c, ...outlook(c, own), waited: age(c.oldestWaitingAt), urgent: own.length > 0 };
      }));
      const more = delivery.behind - delivery.furthest.length;
      setText(rest, more > 0 ? `${counted(more, "more is", "more are")} behind. The Consumers page lists them all.` : "");
    },
  };
}
