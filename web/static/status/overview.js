// The overview: who needs attention, how far behind delivery is, the last five minutes, and what was out of the ordinary.

import { get, root } from "./api.js";
import { aboutTarget, deliveryPanel, scheduleButtonIfAllowed } from "./delivery.js";
import { copy, facts, h, keyed, replace, setAttribute, setText } from "./dom.js";
import { bytes, count, counted, duration, moment, rate } from "./format.js";
import { chart } from "./lanes.js";
import { singlePress } from "./press.js";
import { localTimes, setAdvice } from "./prose.js";
import { similarFindings, unlistedProducersNote } from "./similar-findings.js";
import { storedSet } from "./storage.js";
import { link, panel, view } from "./view.js";

/** The short names of findings, by code. */
export const words = {
  duplicate: "duplicate", held: "reordered", strangers: "anonymous",
  "out-of-order-sequence": "gap", "producer-fenced": "fenced", "sequence-reused": "reused", "sequence-overlap": "overlap", "producer-expired": "expired",
  "hook-refused": "webhook", "push-blocked": "push", "push-trimmed": "push", "secret-key": "secret key", "file-replaced": "mount",
  "dead-letters": "dead letters", "consumer-stuck": "consumer", "hook-id-reused": "webhook", "hook-outage": "outage",
  "took-over": "takeover", "writer-silent": "writer", restored: "restore", "rolled-back": "rollback",
  "push-behind": "push", "push-left-paused": "push", "consumer-behind": "consumer", "workers-stopped": "consumer", "clock-ahead": "clock",
  "records-missed": "consumer", "certificate-expiry": "certificate", "checkpoints-slow": "disk", "kafka-keys": "keys", "token-expiry": "token",
  "issuer-keys": "issuer", "partition-limit": "topics",
};

/** The verdicts for findings about webhooks and consumers, by code. Their own sentences are too long for one, and stay in the list. */
export const headlines = {
  "hook-refused": "Webhooks were refused.", "push-blocked": "A push is blocked.",
  "push-trimmed": "A push has missed records.", "secret-key": "The secret key does not match.",
  "file-replaced": "The server is reading outdated certificates.",
  "dead-letters": "Dead letters are waiting.", "consumer-stuck": "A consumer is stuck.",
  "hook-id-reused": "An event id was reused.", "hook-outage": "Webhooks may have been missed.",
  restored: "The store was restored from a backup.",
  "push-behind": "A push is behind.", "consumer-behind": "A consumer is behind.", "workers-stopped": "A consumer has no worker.",
  "bucket-locked": "Objects in the bucket cannot be deleted.", "push-left-paused": "Records are waiting for a paused push.",
  "rolled-back": "The store was rolled back to an older copy.", "clock-ahead": "The store's clock is ahead.",
  "records-missed": "A consumer has missed records.", "certificate-expiry": "The server's certificate must be replaced.",
  "checkpoints-slow": "Appends keep waiting for the disk.", "kafka-keys": "Idempotency keys are filling the brokers' memory.",
  "token-expiry": "A token expires soon.", "issuer-keys": "An issuer's keys cannot be fetched.",
  "partition-limit": "New topics were refused.",
};

/** The verdicts for what holds a push up, by the cause of its finding. */
export const causes = {
  "target-fails": "A push's target is not accepting any records.", "target-overloaded": "A push's target is overloaded or rate limiting.",
  "keys-fail": "A push is failing for some keys.", "key-busy": "A busy key is slowing down a push.", "window-full": "A push has too many pending records.",
};

// Findings that were marked as seen, in this browser. If the trouble comes back later, it is a new one.
const seenKey = "oncelog.seen";
const nameOf = (f) => [f.code, f.topic, f.partition, f.pid, f.since, f.consumer].join(" ").trimEnd();
const seen = storedSet(seenKey, 200);

/** Whether a finding is about the server's own work, which includes webhooks. All others count refused requests, and can be marked as seen. */
export const aboutServer = (f) => f.times === undefined || f.code in headlines;

/** The open findings about producers and refused appends that nobody has marked as seen. */
export function attention(status) {
  return status.findings.filter((f) => !aboutServer(f) && f.level === "attention" && !seen.has(nameOf(f)));
}

/** The gravest finding that is open, unless it has been marked as seen. The server lists the gravest first. */
export function gravest(status) {
  const open = attention(status);
  return status.findings.find((f) => (aboutServer(f) && f.level !== "over") || open.includes(f));
}

// Returns links to what a finding is about.
function places(f) {
  if (f.pid !== undefined) {
    return [link(f.name === undefined ? `Producer ${f.pid}` : `Producer "${f.name}"`, "producers", f.pid), link(`Partition "${f.topic}/${f.partition}"`, "topics", f.topic, f.partition)];
  }
  if (f.consumer !== undefined) {
    return [link(`${f.code.startsWith("push-") ? "Push" : "Consumer"} "${f.consumer}"`, "consumers", f.topic, f.consumer), link(`Topic "${f.topic}"`, "topics", f.topic),
      f.offset !== undefined && !aboutTarget(f) && link(`Offset ${count(f.offset)}`, "story", f.topic, f.partition, f.offset)];
  }
  return f.topic !== undefined && f.code !== "unknown-topic" && link(`Topic "${f.topic}"`, "topics", f.topic);
}

// Returns the key of a finding's row. Two outages can begin at the same time and differ only in the topics that their
// sentences name. A push keeps its row while one failing record follows another, or its advice would close.
const rowOf = (f) => (f.code === "hook-outage" ? f.sentence : f.code === "push-blocked" ? [f.code, f.topic, f.consumer].join(" ") : nameOf(f));

/**
 * Returns a list of findings. A click shows what to do.
 * @param {() => void} refresh draws the page again, after a finding was marked as seen
 * @param {boolean} [open] a new finding at the top is open from the start
 * @returns {{element: HTMLElement, show(findings: object[]): void}}
 */
export function findingList(refresh, open) {
  const onSeen = (f) => {
    seen.add(nameOf(f));
    refresh();
  };
  const element = h("ul", { class: "findings" });
  const rows = keyed(element, (f) => {
    const sentence = h("span");
    const when = h("span", { class: "faint small when" });
    const advice = h("p");
    const button = h("button", { type: "button", class: "small-button", ...singlePress(() => onSeen(f)) }, "Mark as seen");
    const report = h("div", { class: "part" });
    const links = h("span", { class: "links" });
    let linked = "";
    const row = h("li", null, h("details", null,
      h("summary", null, h("span", { class: "tag" }, words[f.code] ?? (aboutServer(f) ? "server" : "refused")), sentence, when),
      h("div", { class: "finding-more" }, advice, !aboutServer(f) && f.code !== "strangers" && h("p", { class: "small links" }, places(f),
        h("a", { href: `${root}/problems/${f.code}` }, "What this means"), button),
      f.code in headlines && h("p", { class: "small links" }, links, f.code === "workers-stopped" && scheduleButtonIfAllowed(f.topic, f.consumer, report)), report)));
    return {
      element: row,
      update(now) {
        setAttribute(row, "data-level", now.level === "attention" && seen.has(nameOf(now)) ? "seen" : now.level);
        setText(sentence, localTimes(now.sentence));
        setAdvice(advice, now.advice, now);
        if (linked !== `${now.partition} ${now.offset} ${now.cause}`) {
          linked = `${now.partition} ${now.offset} ${now.cause}`;
          replace(links, places(now));
        }
        setText(when, now.since === undefined ? now.when ?? "" : `${moment(now.since)}${now.pid !== undefined && now.times > 1 ? `, ${count(now.times)} times` : ""}`);
        button.hidden = now.level !== "attention" || seen.has(nameOf(now));
      },
    };
  });
  return {
    element,
    show(findings) {
      const before = new Set(element.querySelectorAll("details"));
      // A producer's gaps in two epochs can begin in the same millisecond, and must not share a row.
      const uses = new Map();
      rows(findings, (f) => {
        const key = rowOf(f);
        uses.set(key, (uses.get(key) ?? 0) + 1);
        return `${key} ${uses.get(key)}`;
      });
      const first = element.querySelector("details");
      if (open && first !== null && !before.has(first)) {
        first.open = true;
      }
    },
  };
}

// What happens all the time: a line each, with a rate.
function usual(history) {
  return [
    { id: "duplicates", code: "duplicate", sentence: "arrived more than once. Only the first copy is stored.", advice: "Clients retry a batch when they get no response. This is normal, and needs no action." },
    { id: "held", code: "held", sentence: "arrived out of order and waited for earlier batches.", advice: "Requests on different connections can arrive out of order. The server stores them in the correct order." },
  ].filter(({ id }) => history.sum(id) > 0).map((f) => (
    { ...f, level: "over", sentence: `${counted(history.sum(f.id), "batch", "batches")} ${f.sentence}`, when: history.rate(f.id) === null ? "" : `${rate(history.rate(f.id))} per second` }));
}

export function overview({ refresh }) {
  const urgent = findingList(refresh, true);
  const others = findingList(refresh);
  const unlisted = h("p", { class: "muted small" });
  const similar = similarFindings(refresh);
  const unlistedProducers = unlistedProducersNote();
  const needed = panel("Needs attention", urgent.element, similar.element, unlistedProducers.element, unlisted);
  needed.classList.add("urgent");
  const delivery = deliveryPanel();
  const lanes = chart();
  const calm = h("p", { class: "muted calm" }, "No recent events.");
  let limit = 12; // findings
  const more = h("button", { type: "button", onclick: () => { limit = Infinity; refresh(); } });
  const odd = panel("Recent events", others.element, calm, more);
  const state = facts(["Data size", "Disk used", "Disk free", "Batches waiting for reordering", "SSE connections", "Uptime"]);
  const first = firstRun();
  const figures = h("section", { class: "panel", "aria-label": "The server" }, state.element);
  needed.hidden = lanes.element.hidden = odd.hidden = figures.hidden = true; // Nothing is known until show is called.
  const v = view({ title: "Overview" }, first, needed, delivery.element, lanes.element, odd, figures);
  return {
    ...v,
    show(status, history) {
      const e = status.isPartial ? null : history.last;
      figures.hidden = e === null;
      const quiet = e === null || e.totals.appends + e.totals.duplicates === 0;
      const awaitsFirstRetry = e !== null && e.totals.appends <= 1 && e.totals.duplicates === 0;
      first.hidden = first.dataset.topics !== "none" || !awaitsFirstRetry;
      lanes.element.hidden = e === null || (quiet && e.totals.refused === 0);
      const [now, top] = [attention(status), gravest(status)];
      const server = status.findings.filter((f) => aboutServer(f) && f.level !== "over" && (f !== top || f.sentence !== status.sentence || f.code in headlines)); // that is at the top of the page
      needed.hidden = now.length + server.length === 0;
      urgent.show(similar.select(status.findings.filter((f) => server.includes(f) || now.includes(f))));
      unlistedProducers.show(status);
      unlisted.hidden = status.delivery?.unlistedFindings === undefined;
      setText(unlisted, `Not listed: ${counted(status.delivery?.unlistedFindings ?? 0, "older finding")} about pushes and consumers.`);
      const rest = status.findings.filter((f) => (f.level === "over" || !aboutServer(f)) && !now.includes(f));
      const all = [...(e === null ? [] : usual(history)), ...rest];
      odd.hidden = all.length === 0 && (quiet || !needed.hidden || status.delivery?.behind > 0); // "Nothing now" would deny the panels above
      others.show(all.slice(0, limit));
      more.hidden = all.length <= limit;
      setText(more, `Show all ${count(all.length)}`);
      calm.hidden = all.length > 0;
      delivery.show(status);
      if (e === null) {
        return;
      }
      lanes.show(history);
      state.set({
        "Data size": e.store.recordBytes === undefined ? "unknown" : bytes(e.store.recordBytes),
        "Disk used": bytes(e.store.allocatedBytes ?? e.store.bytes),
        "Disk free": e.store.diskFreeBytes === undefined ? "unknown" : bytes(e.store.diskFreeBytes),
        "Batches waiting for reordering": count(e.parked), "SSE connections": count(e.streams), "Uptime": duration(Date.parse(e.at) - Date.parse(e.startedAt)),
      });
    },
  };
}

// The commands for the first append, for servers without topics.
function firstRun() {
  const create = `curl -X PUT ${location.origin}${root}/topics/orders`;
  const append = `curl ${location.origin}${root}/topics/orders/records -H 'Idempotency-Key: order-17' -d '{"order":17}'`;
  const step = (text, command) => h("li", null, text, h("div", { class: "command" }, h("pre", { tabindex: "0" }, command), copy(command)));
  const element = panel("Append your first record",
    h("ol", null, step("Create a topic.", create), step("Append a record. Run this twice: the record is stored once.", append)),
    h("p", { class: "links" }, h("a", { href: "#/try" }, "Try it here"), h("a", { href: `${root}/docs` }, "API reference")));
  element.classList.add("first-run");
  element.hidden = true;
  get("/topics?limit=1").then((page) => {
    element.dataset.topics = page.items.length === 0 ? "none" : "some";
  }, () => {});
  return element;
}
