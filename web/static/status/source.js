// The source of a topic's webhooks: its settings, outages, and the last refusals.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Source"]} Source */
/** @typedef {components["schemas"]["HookRefusal"] & {times: number}} Refusal */
/** @typedef {{from: string, to: string}} Outage */

import { path, root } from "./api.js";
import { facts, h, keyed, setText } from "./dom.js";
import { ago, bytes, count, dateTime, duration } from "./format.js";
import { needsScope } from "./permissions.js";
import { localTimes } from "./prose.js";
import { setting } from "./settings.js";
import { panel } from "./view.js";

/**
 * Returns the panel of a topic's source. It is hidden while there is none.
 * @param {string} topic
 * @returns {{element: HTMLElement, load: (signal: AbortSignal) => Promise<void>}}
 */
export function source(topic) {
  /** @type {ReturnType<typeof setting<Source>>} */
  const read = setting(path`/topics/${topic}/source`, "admin", topic);
  const about = facts(["Preset", "Secrets", "Maximum body size", "Event id", "Event id retention", "Record key"]);
  const address = h("code");
  const settings = h("div", { class: "part" }, about.element, h("p", { class: "muted small" }, "The sender posts to ", address, "."));
  const refused = refusals();
  const hint = needsScope("admin", "To see whether this topic has a source, the page");
  const away = outages();
  const element = panel("Source", settings, hint, away.element, refused.element);
  element.hidden = true;
  return {
    element,
    async load(signal) {
      const now = await read(signal);
      element.hidden = now === "none";
      hint.hidden = now !== "forbidden";
      settings.hidden = refused.element.hidden = typeof now === "string";
      if (typeof now === "string") {
        return;
      }
      about.set({
        Preset: now.preset, Secrets: count(now.secretCount), "Maximum body size": bytes(now.maxBytes),
        "Event id": now.idempotencyKeyFrom ?? "set by the sender", "Record key": now.keyFrom ?? "the event id",
        "Event id retention": duration(now.eventIdsKeptMs),
      });
      setText(address, now.publicUrl ?? root + path`/hooks/${topic}`);
      away.show(now.outages ?? []);
      refused.show(now.refusals);
    },
  };
}

// The numbers and durations in a reason, such as a signature's age or a body's size, differ between requests that are
// refused for the same cause. The server's findings ignore them in the same way.
const measurements = /(\d[\d.,]*[hms]*)+/g;
const reasonOf = (/** @type {{detail: string}} */ { detail }) => detail.replace(measurements, "0");

/**
 * Returns the list of refusals. Those with the same reason share a line, which quotes the newest of them.
 * @returns {{element: HTMLElement, show: (newestFirst: Source["refusals"]) => void}}
 */
function refusals() {
  const list = h("ol", { class: "findings refusals" });
  const none = h("p", { class: "muted small none" }, "This server has refused no webhooks for this topic since it started.");
  const rows = keyed(list, (/** @type {Refusal} */ r) => {
    const [detail, when] = [h("span"), h("span", { class: "faint small when" })];
    return {
      element: h("li", null, h("p", null, h("a", { class: "tag", href: root + path`/problems/${r.code}` }, r.code), detail, when)),
      update(/** @type {Refusal} */ now) {
        setText(detail, localTimes(now.detail));
        setText(when, `${ago(now.at)}${now.times > 1 ? `, ${count(now.times)} times` : ""}`);
      },
    };
  });
  return {
    element: h("div", { class: "part" }, h("h3", null, "Recently refused webhooks"), list, none),
    show(newestFirst) {
      /** @type {Map<string, Refusal>} */
      const reasons = new Map();
      for (const r of newestFirst) {
        const same = reasons.get(reasonOf(r)) ?? { ...r, times: 0 };
        reasons.set(reasonOf(r), { ...same, times: same.times + 1 });
      }
      rows([...reasons.values()], reasonOf);
      list.hidden = reasons.size === 0;
      none.hidden = reasons.size > 0;
    },
  };
}

/**
 * Returns the periods in which no server took webhooks.
 * @returns {{element: HTMLElement, show: (newestFirst: Outage[]) => void}}
 */
function outages() {
  const list = h("ol", { class: "outages" });
  const rows = keyed(list, (/** @type {Outage} */ o) => ({
    element: h("li", null, `${dateTime(o.from)} to ${dateTime(o.to)} `,
      h("span", { class: "faint small" }, duration(Date.parse(o.to) - Date.parse(o.from)))),
  }));
  const element = h("div", { class: "part", hidden: true }, h("h3", null, "Outages"),
    h("p", { class: "muted small" }, "No server was accepting webhooks during these periods. Have the sender redeliver its events. Events that are already stored will not be duplicated."), list);
  return {
    element,
    show(newestFirst) {
      rows(newestFirst, (/** @type {Outage} */ o) => o.to);
      element.hidden = newestFirst.length === 0;
    },
  };
}
