// Consumers: their lag, who holds their partitions, and when their positions last moved.

import { action } from "./actions.js";
import { get, Problem, path, query } from "./api.js";
import { consumerTopics } from "./consumer-topics.js";
import { Deletions, readPartitions } from "./deletions.js";
import { scheduleButton } from "./delivery.js";
import { facts, h, keyed, replace, setAttribute, setText } from "./dom.js";
import { age, ago, count, counted, duration, until } from "./format.js";
import { letters } from "./letters.js";
import { move } from "./move.js";
import { hasScope, mayChangeVisibleConsumers, needsScope } from "./permissions.js";
import { obstacleNote, push } from "./push.js";
import { link, panel, pastFailure, table, view } from "./view.js";

const since = (time) => (time === null ? "never" : ago(time));

// The clients give their workers random ids, which tell a reader nothing.
const longestName = 24;
const shortName = (member) => (member.length > longestName ? `${member.slice(0, 8)}…${member.slice(-4)}` : member);

function leasedTo({ holder, waitsFor }, isPushed) {
  if (waitsFor !== undefined) {
    return "–";
  }
  return isPushed ? "a push" : shortName(holder ?? "no worker");
}

const describeWait = ({ waitsFor }) => (waitsFor === undefined ? "" : `waits until partition ${waitsFor.partition} reaches offset ${count(waitsFor.offset)}`);

// A push or a worker holds a partition only while it has records, so a consumer without holders may be in good health.
function readBy(c) {
  if (c.push) {
    return "a push";
  }
  if (c.held > 0) {
    const named = c.holders.length <= 2 && c.holders.every((member) => member.length <= longestName);
    return named ? c.holders.join(", ") : c.held === 1 ? "a worker" : `workers in ${count(c.held)} partitions`;
  }
  if (c.idleWorkers > 0) {
    return counted(c.idleWorkers, "idle worker");
  }
  if (c.workerSeenAt === undefined) {
    return "no worker";
  }
  return age(c.workerSeenAt) < 3000 ? "a worker" : `worker last seen ${duration(age(c.workerSeenAt))} ago`;
}

const waited = (c) => (c.oldestWaitingAt === undefined ? "–" : duration(age(c.oldestWaitingAt)));

const someTopics = (names) => `${names.slice(0, 5).map((name) => `"${name}"`).join(", ")}${names.length > 5 ? " and other topics" : ""}`;

const openFindings = (status, topic, name) => status?.findings.filter((f) => f.topic === topic && f.consumer === name && f.level !== "over") ?? [];

// Returns the tag of a consumer: what is wrong with it, that it has read a closed topic to its end, or that it is scheduled.
function standing(c, status) {
  const found = (code) => openFindings(status, c.topic, c.name).find((f) => f.code === code);
  const open = found("dead-letters");
  const text = [
    found("push-blocked") && "blocked", found("consumer-stuck") && "stuck", found("workers-stopped") && "no worker", found("push-left-paused") && "paused",
    (found("push-behind") || found("consumer-behind")) && "behind", open && (open.times ? counted(open.times, "dead letter") : "dead letters"),
  ].filter(Boolean).join(", ");
  return text ? { text, tone: "wait" } : c.finished || c.scheduled ? { text: c.finished ? "finished" : "scheduled", tone: "" } : null;
}

/**
 * Returns a table of consumers: {element, show(consumers, {more, ownOnly, ownOnlyIn, gap, page}), mark(status)}. With topics, it has a column for them.
 * With ownOnly, the token does not see all consumers, in the topics ownOnlyIn if they are given. gap is a sentence about
 * others that may be missing. In both cases, the table does not say that there are none. page identifies the part of a
 * longer list that is shown.
 */
export function consumerTable({ topics, ...options }) {
  let status = null;
  let shown = null;
  const limitation = h("span");
  const hint = needsScope("inspect", limitation);
  const missing = h("p", { class: "note wait small", hidden: true });
  const list = table({
    name: "consumers", key: (c) => `${c.topic} ${c.name}`, cards: true, ...options,
    columns: [
      { id: "name", name: "Consumer", text: (c) => c.name, to: (c) => ["consumers", c.topic, c.name], tag: (c) => standing(c, status) },
      topics && { id: "topic", name: "Topic", text: (c) => c.topic, to: (c) => ["topics", c.topic] },
      { id: "holders", name: "Read by", text: readBy },
      { id: "lag", name: "Lag", by: (c) => c.lag, text: (c) => count(c.lag) },
      { id: "waited", name: "Longest wait", by: (c) => (c.oldestWaitingAt === undefined ? 0 : age(c.oldestWaitingAt)), text: waited },
      { id: "committed", name: "Last commit", by: (c) => Date.parse(c.committedAt ?? 0), text: (c) => since(c.committedAt) },
    ].filter(Boolean),
  });
  return {
    element: h("div", { class: "part consumers" }, list.element, hint, missing),
    show(items, { more = false, ownOnly, ownOnlyIn, gap, page }) {
      shown = [items, more];
      hint.hidden = !ownOnly;
      setText(limitation, `This token does not see consumers that belong to other callers${ownOnlyIn === undefined ? "" : ` in ${someTopics(ownOnlyIn)}`}. To show all consumers and pushes, the page`);
      missing.hidden = gap === "";
      setText(missing, gap);
      list.sayIfEmpty(ownOnly || gap !== "" ? "" : options.empty);
      page === undefined ? list.show(...shown) : list.showPage(items, page);
    },
    mark(now) {
      const changed = now !== status;
      status = now;
      if (changed && shown !== null) {
        list.show(...shown);
      }
    },
  };
}

/**
 * Returns the first page of those consumers of a topic that the token may see. The subject of a JWT can have none, and
 * the server refuses to list them, although it shows that caller everything else about the topic.
 * @param {string} topic
 * @param {AbortSignal} signal
 */
export function readConsumers(topic, signal) {
  return get(path`/topics/${topic}/consumers` + query({ limit: 1000 }), signal).catch((error) => {
    if (error.code === "forbidden") {
      return { items: [], nextPageToken: null };
    }
    throw error;
  });
}

export function consumers() {
  const list = consumerTable({
    topics: true, sort: "lag",
    empty: "There are no consumers yet. A consumer is created when it first claims records: oncelog consume TOPIC --consumer NAME.",
  });
  const topics = consumerTopics(() => v.refresh());
  const v = view({
    title: "Consumers",
    async load(signal) {
      const { topics: read, id, isPaged, isFiltered } = await topics.load(signal);
      const pages = await Promise.all(read.map((t) => readConsumers(t.name, signal).catch((error) => {
        if (!(error instanceof Problem)) {
          throw error;
        }
        return null; // one broken topic must not hide the consumers of the others
      })));
      const unread = read.filter((_, i) => pages[i]?.nextPageToken !== null).map((t) => t.name);
      const seesAll = await Promise.all(read.map((t) => hasScope("inspect", t.name)));
      const ownOnlyIn = read.filter((t, i) => !seesAll[i] && pages[i]?.items.length < (t.totals?.consumers ?? Infinity)).map((t) => t.name);
      list.show(pages.flatMap((p) => p?.items ?? []), {
        page: id,
        ownOnly: ownOnlyIn.length > 0, ownOnlyIn,
        gap: [
          isPaged && "Sorting and the search box cover only the topics on this page. The overview lists the consumers that are furthest behind.",
          isFiltered && !isPaged && read.length === 0 && "No topic with a consumer matches.",
          unread.length > 0 && `The page could not load all consumers of ${someTopics(unread)}.`,
        ].filter(Boolean).join(" "),
      });
    },
  }, h("section", { class: "panel" }, topics.filter, list.element, topics.buttons));
  return { ...v, show: list.mark };
}

export function consumer(topic, name) {
  let pushed = false;
  let admin = true;
  let seesLetters = true;
  let listsRecords = false; // as dead letters or attempts
  const deletions = new Deletions(topic);
  const refresh = () => v.refresh();
  const report = h("div", { class: "part", role: "status" });
  const moveButton = (p) => action("Move…", report, async () => {
    replace(report);
    replace(report, await move(topic, name, p.partition).catch(pastFailure));
    report.firstElementChild?.scrollIntoView({ block: "nearest" }); // the partition's row may be far below
    refresh();
  });
  const list = table({
    name: "partitions", key: (p) => p.partition, empty: "This consumer has no position yet.", cards: true,
    columns: [
      { id: "partition", name: "Partition", text: (p) => `${p.partition}`, to: (p) => ["topics", topic, p.partition] },
      { id: "holder", name: "Leased to", text: (p) => leasedTo(p, pushed) },
      { id: "wait", name: "State", text: describeWait, optional: true },
      { id: "expires", name: "Lease expires", text: (p) => (p.expiresAt === null ? "–" : until(p.expiresAt)), wide: true },
      { id: "next", name: "Next offset", by: (p) => p.nextOffset, text: (p) => count(p.nextOffset) },
      { id: "lag", name: "Lag", by: (p) => p.lag, text: (p) => count(p.lag) },
      { id: "committed", name: "Last commit", by: (p) => Date.parse(p.committedAt ?? 0), text: (p) => since(p.committedAt) },
      { id: "move", name: "Position", node: moveButton, fixed: true },
    ],
  });
  const finished = h("p", { class: "note", hidden: true }, "This consumer has finished: the topic is closed, and every record is committed.");
  const overall = facts(["Lag", "Longest wait", "Read by"], { id: "consumer-facts" });
  const notes = h("div", { class: "part", id: "consumer-findings" });
  const showNotes = keyed(notes, () => obstacleNote(topic));
  const given = letters(topic, name, deletions, refresh);
  const sender = push(topic, name, deletions, refresh);
  const expectation = h("span");
  const [mark, unmark] = [true, false].map((wanted) => scheduleButton(topic, name, wanted, report, refresh));
  const schedule = h("p", { class: "muted small links", id: "consumer-schedule", hidden: true }, expectation, mark, unmark);
  const waits = h("p", { class: "muted small", id: "consumer-waits", hidden: true },
    "Partitions were added to this topic. To keep each key in order, an added partition waits for the older records of its keys.");
  const positions = panel("Positions", overall.element, schedule, waits, report, list.element);
  const foreign = needsScope("inspect", "This consumer belongs to another caller. To show its positions and dead letters, the page");
  const ifForeign = async (error) => {
    if (error.code !== "forbidden" || !await hasScope("consume", topic)) { // the token may not read the topic at all
      throw error;
    }
    return null;
  };
  const v = view({
    title: name, above: [link("Consumers", "consumers"), link(topic, "topics", topic)], isAboutTopic: true,
    async load(signal) {
      if (listsRecords && deletions.update(await readPartitions(topic, signal, { boundsOnly: true })).hasNewErasures) {
        given.forgetQuotes();
      }
      const [about, open] = await Promise.all([get(path`/topics/${topic}/consumers/${name}`, signal).catch(ifForeign), given.read(signal)]);
      admin = await hasScope("admin", topic);
      seesLetters = open !== "forbidden";
      const mayChange = await mayChangeVisibleConsumers(topic);
      foreign.hidden = about !== null;
      positions.hidden = about === null;
      if (about === null) {
        return;
      }
      pushed = about.push === true;
      overall.set({ Lag: count(about.lag), "Longest wait": waited(about), "Read by": readBy(about) });
      finished.hidden = !about.finished;
      schedule.hidden = pushed && !about.scheduled;
      mark.hidden = !mayChange || about.scheduled === true;
      unmark.hidden = !mayChange || about.scheduled !== true;
      setText(expectation, about.scheduled ? `This consumer is marked as scheduled, so records can wait ${pushed ? "during a pause" : "for it"} without raising a warning.`
        : "The server warns when records wait too long for a worker. If this consumer only runs periodically, mark it as scheduled.");
      setAttribute(list.element, "data-readonly", !admin);
      waits.hidden = about.partitions.every((p) => p.waitsFor === undefined);
      list.show(about.partitions);
      const sending = await sender.read(signal);
      const attempts = sending.attempts ?? [];
      if (typeof open !== "string") {
        given.show(open, { isAdmin: admin, isPushed: pushed, isPaused: sending.paused === true, attempts });
      }
      listsRecords = attempts.length > 0 || !given.element.hidden;
      await sender.load(sending, typeof open === "string" ? null : open, about.partitions, signal);
    },
  }, notes, foreign, finished, given.element, sender.element, positions);
  return {
    ...v,
    show(status) {
      const findings = openFindings(status, topic, name);
      sender.show(findings.filter((f) => f.code.startsWith("push-")));
      const shown = findings.filter((f) => !(admin && f.code.startsWith("push-")) && !(seesLetters && f.code === "dead-letters")); // the others have panels
      showNotes(shown.map((f) => ({
        id: `${f.code} ${f.partition}`, text: f.sentence, finding: f, record: f.offset === undefined ? undefined : f,
      })), (o) => o.id);
    },
    close() {
      v.close();
      given.close();
    },
  };
}
