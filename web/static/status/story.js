// The story of a record: when it arrived, and what each consumer has done with it.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Story"]} Story */
/** @typedef {components["schemas"]["StoryConsumer"]} Reader */

import { action, ask } from "./actions.js";
import { call, get, getRecords, path, query } from "./api.js";
import { h, keyed, replace, setAttribute, setText } from "./dom.js";
import { eventName, eventType } from "./events.js";
import { count, counted, dateTime } from "./format.js";
import { hasScope, needsScope, serverCan } from "./permissions.js";
import { record } from "./records.js";
import { accepted, outcome, resend, resendNote } from "./resend.js";
import { link, view } from "./view.js";

/**
 * Returns the view of a record's story.
 * @param {string} topic
 * @param {string} partition
 * @param {string} offset
 * @returns {ReturnType<typeof view>}
 */
export function storyView(topic, partition, offset) {
  const told = story(topic, { partition: Number(partition), offset: Number(offset) }, "This record", () => v.refresh());
  const untitled = `Story of offset ${offset}`;
  const v = view({
    title: untitled, isAboutTopic: true,
    async load(/** @type {AbortSignal} */ signal) {
      const event = await told.load(signal);
      v.retitle(event || untitled);
    },
    above: [link("Topics", "topics"), link(topic, "topics", topic), link(`partition ${partition}`, "topics", topic, partition)],
  }, h("div", { class: "panel" }, told.element));
  return v;
}

/**
 * Returns the story of the record at a position. It is empty until load has been called. load gives the type and id
 * of the record's event, as far as it has them.
 * @param {string} topic
 * @param {{partition: number, offset: number}} position
 * @param {string | Node} name what to call the record
 * @param {(erased: boolean) => void} changed is called after a resend or an erasure, and has to call load
 * @returns {{element: HTMLElement, load: (signal: AbortSignal) => Promise<string>}}
 */
export function story(topic, position, name, changed) {
  const { partition, offset } = position;
  const at = path`/topics/${topic}/partitions/${partition}`;
  let admin = false;
  let hasLetter = false;
  let event = "";
  /** @type {string | null} */
  let appendedAt = null;
  /** @type {string | undefined} of the read that gave the record */
  let cursor;
  const arrival = h("span");
  const deleted = h("span");
  const content = h("ol", { class: "records" });
  const report = h("div", { class: "part", role: "status" });
  const list = h("ul", { class: "cases", "aria-label": "Consumers of this record" });
  const rows = keyed(list, row);
  const nobody = h("p", { class: "muted none" });
  const hint = needsScope("admin", "To show responses from push targets, and the Resend and Erase buttons, the page");
  const workersHint = needsScope("inspect", "To show other callers' workers, the page");
  const foot = h("div", { class: "story-foot" },
    h("p", { class: "muted small" }, "Erasing permanently removes this record's key, value and headers."), action("Erase…", report, erase));
  const element = h("section", { class: "part story", "aria-label": "Story", hidden: true },
    h("p", { class: "story-head" }, name, arrival, link(h("code", null, `${topic}/${partition}`), "topics", topic, partition), ". ", deleted),
    list, nobody, report, hint, workersHint, h("div", { class: "record-table" }, content), foot); // a long payload must not push the buttons out of sight

  function row(/** @type {Reader} */ { name: consumer }) {
    const [state, sentence, related, answerLabel, answer] = [h("span"), h("span"), h("span"), h("span"), h("samp")];
    const response = h("span", { class: "case-response" }, answerLabel, answer);
    const result = h("div", { class: "part case-result", role: "status" });
    let linked = ""; // what the element related was written for
    let isDeadLetter = false;
    let mayBeDelivered = false;
    let wasJustClosed = false; // by the last resend, which the story may not show yet
    const again = action("Resend", result, async () => {
      // The button stays after a delivery and keeps the focus, so a second Enter must not be enough.
      if ((mayBeDelivered || wasJustClosed) && !await askToSendAgain(consumer)) {
        return;
      }

      const options = { ifOpen: isDeadLetter, isDeadLetter };
      const resent = await resend(topic, consumer, position, options);
      wasJustClosed = resent.result === "accepted" || resent.closed === true;
      replace(result, resendNote(position, resent, options));
      changed(false);
    });
    return {
      element: h("li", { "data-consumer": consumer },
        link(consumer, "consumers", topic, consumer), state, h("div", { class: "case-text" }, sentence, related, response, result), h("div", { class: "buttons" }, again)),
      update(/** @type {Reader & {stored: boolean, erased: boolean}} */ now) {
        const says = describe(now, now.erased);
        setText(state, says.word);
        setAttribute(state, "class", `tag ${says.tone}`);
        setText(sentence, says.sentence);
        isDeadLetter = now.state === "dead-letter";
        mayBeDelivered = !isUndelivered(now);

        const { behind, blockedBy, parentBlockedBy, retriedTo, waitsFor } = now;
        const relations = JSON.stringify([behind, blockedBy, parentBlockedBy, retriedTo, waitsFor]);
        if (linked !== relations) {
          linked = relations;
          replace(related,
            waitsFor !== undefined && ` Its partition was added to the topic, and waits until partition ${waitsFor.partition} reaches offset ${count(waitsFor.offset)}, to keep each key in order.`,
            parentBlockedBy !== undefined && [" That partition is held up by ", storyLink(parentBlockedBy, waitsFor?.partition), ", which keeps failing."],
            behind !== undefined && [" It is waiting behind ", storyLink(behind), ", which has the same key."],
            blockedBy !== undefined && [" The push is blocked by ", storyLink(blockedBy), ", which keeps failing."],
            retriedTo !== undefined && [" It was copied to the retry topic ", link(h("code", null, retriedTo), "topics", retriedTo), ", which shows whether a worker has processed it."]);
        }

        // The server keeps attempts only in memory, so after a restart only the dead letter has a response.
        const attempt = now.stored ? now.attempt : null;
        setText(answerLabel, attempt === null ? "The response that made it a dead letter: " : "The last response: ");
        setText(answer, (attempt ?? now.letter)?.answer ?? "");
        response.hidden = answer.textContent === "";

        // The server can send a trimmed record from its dead letter.
        const isGone = now.erased || (!now.stored && (now.letter === null || now.letter.erased === true));
        again.hidden = !admin || !now.push || now.paused || now.filtered || isGone || ["waiting", "failing"].includes(now.state);
      },
    };
  }

  function storyLink(/** @type {number} */ otherOffset, otherPartition = partition) {
    return link(`offset ${count(otherOffset)}`, "story", topic, otherPartition, otherOffset);
  }

  async function erase() {
    const shownCursor = cursor; // the story goes on loading while the question is open
    const agreed = await ask(`Erase offset ${count(offset)} in partition ${partition} of "${topic}"?`, "Erase",
      h("p", null, "An erased record can no longer be read or resent. This cannot be undone."),
      h("p", { class: hasLetter ? "note wait" : "muted" }, hasLetter
        ? "Its dead letter contains a copy, which remains until you erase it from the dead-letter topic. Copies in older backups also remain."
        : "Copies in other topics and in older backups are not erased."));
    if (agreed) {
      // With the cursor, the server refuses if the offset has come to mean another record, as after a restore.
      await call("POST", `${at}/erase`, { offsets: [offset], cursor: shownCursor });
      replace(report, h("p", { class: "note" }, "The record was erased."));
      changed(true);
    }
  }

  async function load(/** @type {AbortSignal} */ signal) {
    /** @type {Story} */
    const now = await get(path`/topics/${topic}/story` + query(position), signal);
    admin = await hasScope("admin", topic);
    const seesAll = await hasScope("inspect", topic);
    const isAnotherRecord = now.appendedAt !== appendedAt; // as in a new topic of the same name
    appendedAt = now.appendedAt;
    if (!now.stored || isAnotherRecord) {
      replace(content);
      event = "";
      for (const answer of list.querySelectorAll(".case-result samp")) {
        answer.remove(); // the answer to a resend may quote the record
      }
    }
    if (now.stored && content.childElementCount === 0) {
      // JSON.parse would round large numbers in values, so they come in base64.
      const page = await getRecords(`${at}/records${query({ offset, limit: 1, values: "base64" })}`, signal);
      cursor = page.cursor;
      const [stored] = page.records;
      if (stored?.offset === offset) {
        event = [eventType(stored), eventName(stored, now.eventId)].filter(Boolean).join(" · ");
        replace(content, record(stored, false, at));
        content.querySelector("details").open = true;
      }
    }
    foot.hidden = !(admin && now.stored && await serverCan("erase"));
    setText(arrival, `${now.appendedAt === null ? " was stored" : ` arrived on ${dateTime(now.appendedAt)},`} at offset ${count(offset)} of `);
    setText(deleted, now.stored ? "" : `It has since been ${now.erased ? "erased" : "deleted"}.`);
    rows(now.consumers.map((c) => ({ ...c, stored: now.stored, erased: now.erased === true })), (/** @type {Reader} */ c) => c.name);
    hasLetter = now.consumers.some((c) => c.letter !== null);
    list.hidden = now.consumers.length === 0;
    const hidden = now.hiddenConsumers ?? 0;
    setText(nobody, hidden > 0 ? `${counted(hidden, "consumer of another caller is", "consumers of other callers are")} not shown.`
      : seesAll ? "No push or consumer reads this topic." : "No push reads this topic.");
    nobody.hidden = now.consumers.length > 0 && hidden === 0;
    hint.hidden = admin;
    workersHint.hidden = hidden === 0;
    element.hidden = false;
    return event;
  }

  return { element, load };
}

/**
 * Returns whether the story shows that a push's target has not accepted the record.
 * @param {Reader} reader
 * @returns {boolean}
 */
function isUndelivered({ state, outcome: how, attempt }) {
  const wasAccepted = attempt !== null && accepted(attempt);
  return !wasAccepted && (state === "dead-letter" || state === "dismissed" || how === "skipped" || how === "filtered");
}

/**
 * Asks whether to resend a record that the target may have already.
 * @param {string} consumer
 * @returns {Promise<boolean>}
 */
function askToSendAgain(consumer) {
  return ask(`Send this record to "${consumer}" once more?`, "Send again", h("p", null, "The target may then get it twice."));
}

/**
 * Says what a consumer has done with a record.
 * @param {Reader} reader
 * @param {boolean} erased
 * @returns {{word: string, tone: string, sentence: string}}
 */
export function describe(reader, erased) {
  const { state, paused, attempt, letter } = reader;
  const delivered = attempt !== null && accepted(attempt);
  const last = attempt === null ? "" : ` ${delivered ? "Delivered" : "Last attempt"} on ${dateTime(attempt.at)} (${outcome(attempt)}).`;
  const givenUp = letter === null ? "" : `Became a dead letter on ${dateTime(letter.at)} (${letter.error}).`;
  const says = (/** @type {string} */ tone, /** @type {string} */ sentence) => ({ word: word(reader), tone, sentence: sentence.trim() });
  switch (state) {
    case "failing":
      return says("wait", `The push keeps retrying.${last}`);
    case "dead-letter":
      return says("wait", [givenUp, attempt !== null && letter !== null && attempt.at > letter.at && last, paused && " The push is paused."].filter(Boolean).join(""));
    case "waiting":
      return says(...waiting(reader));
    case "unknown":
      return says("", erased ? `The record was erased, and the server does not know whether it was delivered.${last}` : "The outcome is unknown. The server may not have read all dead letters, or this record's dead letter may have been deleted.");
    case "resent":
      if (reader.outcome !== "delivered") { // the row names the retry topic, if it is known
        return says("", reader.retriedTo === undefined ? `${givenUp} It was copied to a retry topic.` : givenUp);
      }
      return says("good", givenUp + (delivered ? last : ` The target has since accepted it.${last}`));
    case "dismissed":
      return says("", `${givenUp} Dismissed without being resent.${delivered ? last : ""}`);
    default:
      return says(...passed(reader, last, delivered));
  }
}

/**
 * Returns the tone and the sentence for a record that a consumer has not finished.
 * @param {Reader} reader
 * @returns {[string, string]}
 */
function waiting({ push, filtered, paused, noWorker }) {
  if (filtered) {
    return ["", "The push will skip it, because of its filter."];
  }
  if (paused) {
    return ["wait", "The push is paused, so the record waits until it is resumed."];
  }
  if (noWorker) {
    return ["wait", "The consumer has no worker, so the record waits until one runs."];
  }
  return ["", `The ${push ? "push" : "consumer"} has not processed it yet.`];
}

/**
 * Returns the tone and the sentence for a record that a consumer has passed.
 * @param {Reader} reader
 * @param {string} last tells of the last attempt, if one is known
 * @param {boolean} wasAccepted whether that attempt has succeeded
 * @returns {[string, string]}
 */
function passed({ outcome: how }, last, wasAccepted) {
  switch (how) {
    case "delivered":
      return ["good", wasAccepted ? last : `The target has accepted it.${last}`];
    case "handled":
      return ["good", "A worker has processed and committed it."];
    case "skipped":
      return ["wait", `The consumer was moved past this record or started after it, or the record was trimmed before it was read.${last}`];
    case "filtered":
      return ["", "The push's filter excluded it."];
    default:
      return ["", `The consumer is past this record, but the server cannot tell whether it was processed or skipped.${last}`];
  }
}

/**
 * Returns the word or two that sum up what a consumer has done with a record.
 * @param {Reader} reader
 * @returns {string}
 */
function word({ state, outcome: how }) {
  if (state === "resent" && how !== "delivered") {
    return "retried";
  }
  return (state === "passed" ? how ?? state : state).replace("-", " ");
}
