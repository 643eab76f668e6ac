// The open dead letters of a consumer, with buttons that resend and dismiss them.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["DeadLetter"]} Letter */
/** @typedef {Letter & import("./labels.js").Label} Labelled */
/** @typedef {Omit<components["schemas"]["DeadLetterList"], "items"> & {items: Labelled[]}} Letters */

import { action, ask } from "./actions.js";
import { call, get, path, query } from "./api.js";
import { h, keyed, replace, setAttribute, setText } from "./dom.js";
import { ago, count, counted, dateTime, position } from "./format.js";
import { labeller } from "./labels.js";
import { inQueues, recordSubject, resend, resendNote } from "./resend.js";
import { retrySteps } from "./retry.js";
import { setting } from "./settings.js";
import { address, link, pastFailure } from "./view.js";

const shownLetters = 50;

/**
 * Returns the panel of a consumer's dead letters. It is hidden while none is open and it has nothing to report.
 * read gives what show takes: the first letters, or why there are none.
 * @param {string} topic
 * @param {string} consumer
 * @param {() => Promise<void>} refresh loads the view again
 * @returns {{
 *   element: HTMLElement, read: (signal: AbortSignal) => Promise<Letters | "none" | "forbidden">,
 *   show: (letters: Letters, pushed: boolean) => void, close: () => void,
 * }}
 */
export function letters(topic, consumer, refresh) {
  const at = path`/topics/${topic}/consumers/${consumer}/dead-letters`;
  /** @type {ReturnType<typeof setting<components["schemas"]["DeadLetterList"]>>} */
  const readList = setting(at + query({ limit: shownLetters }));
  const labelled = labeller(topic);
  let open = 0;
  /** @type {string | undefined} of the list that has counted the open letters */
  let cursor;
  let pushed = false;
  let explained = ""; // what the advice was written for
  let stopped = false; // by the user, while all are resent
  const report = h("div", { class: "part", id: "letters-report", role: "status" });
  const total = h("span", { class: "tag wait", id: "letters-open" });
  const about = h("p", { class: "muted" });
  const retry = h("div", { class: "part", id: "letters-retry" });
  const list = h("ol", { class: "cases", "aria-label": "Open dead letters" });
  const rest = h("p", { class: "muted small" });
  const rows = keyed(list, row);
  const stop = h("button", { type: "button", class: "small-button", hidden: true, onclick: close }, "Stop");
  const all = action("Resend all", report, resendAll);
  const buttons = h("div", { class: "buttons" }, stop, all, action("Dismiss all…", report, dismissAll));
  const element = h("section", { class: "panel", "aria-label": "Dead letters", hidden: true },
    h("div", { class: "links panel-head" }, h("h2", null, "Dead letters ", total), buttons), about, retry, report, list, rest);

  // Says where the letters are, and how to retry them.
  function explain(/** @type {string} */ deadLetterTopic) {
    const advice = pushed
      ? "A resent record keeps its original id."
      : "Fix the handler, and then copy the records to the consumer's own retry topic.";
    replace(about, "These records could not be processed, and were copied to ", link(h("code", null, deadLetterTopic), "topics", deadLetterTopic), ". ", advice);
    replace(retry, !pushed && retrySteps(topic, consumer));
  }

  function close() {
    stopped = true;
  }

  function row(/** @type {Letter} */ letter) {
    const { partition, offset } = letter;
    const place = position(letter);
    const when = h("span", { class: "faint small", title: dateTime(letter.at) });
    const [name, about, error, answer] = [h("a", { translate: "no" }), h("span", { class: "record-about", translate: "no" }), h("span"), h("samp")];
    const elsewhere = h("span", { class: "letter-differs" }, "The original record is not at this offset, for example because the topic was copied from another server.");
    const named = () => ({ partition, offset, name: name.textContent });

    // A button is busy until its task ends, so each task waits until the list shows the result.
    const again = action("Resend", report, async () => {
      replace(report, resendNote(named(), await resend(topic, consumer, letter)));
      await refresh();
    });
    const dismiss = action("Dismiss", report, async () => {
      const { dismissed } = await call("POST", `${at}/dismiss`, { partition, offset });
      replace(report, h("p", { class: "note" }, recordSubject(named()), dismissed > 0 ? " was dismissed." : " had no open dead letter any more."));
      await refresh();
    });
    return {
      element: h("li", null, name, when, h("p", null, about, error, answer, elsewhere),
        h("div", { class: "buttons" }, again, dismiss)),
      update(/** @type {Labelled} */ now) {
        setText(name, now.name);
        setAttribute(name, "href", !now.differs && address("story", topic, partition, offset));
        elsewhere.hidden = !now.differs;
        error.hidden = !elsewhere.hidden; // the server withholds it
        setText(about, now.about);
        setText(error, /^\d+$/.test(now.error) ? `HTTP ${now.error}` : now.error);
        setText(answer, now.answer ?? "");
        setText(when, now.name === place ? ago(now.at) : `${place} · ${ago(now.at)}`);
        again.hidden = !pushed || now.differs === true;
      },
    };
  }

  async function dismissAll() {
    const until = cursor; // the list goes on loading while the question is open
    const consequence = h("p", null, "Dismissing closes these dead letters without resending them. Their copies stay in the dead-letter topic.");
    if (!await ask(`Dismiss ${counted(open, "dead letter")} of "${consumer}"?`, "Dismiss all", consequence)) {
      return;
    }

    const { dismissed } = await call("POST", `${at}/dismiss`, { all: true, until });
    replace(report, h("p", { class: "note" }, `${counted(dismissed, "dead letter was", "dead letters were")} dismissed.`));
    await refresh();
  }

  // Tries each letter that is open now once, and those of one key in order.
  async function resendAll() {
    const progress = h("p", { class: "note" }, "Resending…");
    const wanted = open;
    let [tried, accepted] = [0, 0];
    /** @type {Map<string, HTMLElement>} the last one of each kind */
    const failures = new Map();
    replace(report, progress);
    report.ariaBusy = "true"; // so that a screen reader says only the result
    stopped = stop.hidden = false;
    const tryOne = async (/** @type {Letter} */ letter) => {
      const resent = await resend(topic, consumer, letter);
      if (resent.result === "accepted") {
        accepted++;
      } else {
        failures.set(`${resent.result} ${resent.reason}`, resendNote(letter, resent));
      }
      tried++;
      setText(progress, `Resending: ${count(tried)} of ${count(Math.max(tried, wanted))} tried. Resending stops if you leave this page.`);
    };
    try {
      for (const page of await allPages(at)) {
        await inQueues(page, tryOne, () => stopped);
      }
    } catch (error) {
      failures.set("error", pastFailure(error));
    } finally {
      stop.hidden = true;
      report.ariaBusy = null;
    }
    const summary = `${count(accepted)} of ${counted(Math.max(tried, wanted), "dead letter")} ${accepted === 1 ? "was" : "were"} delivered.`;
    replace(report, h("p", { class: `note ${failures.size === 0 && !stopped ? "good" : "wait"}` }, summary), [...failures.values()]);
    if (element.isConnected) {
      await refresh();
    }
  }

  return {
    element, close,
    async read(signal) {
      const now = await readList(signal);
      return typeof now === "string" ? now : { ...now, items: await labelled(now.items, now.deadLetterTopic, signal) };
    },
    show(now, hasPush) {
      [open, cursor, pushed] = [now.open, now.cursor, hasPush];
      const none = open === 0 && now.complete;
      element.hidden = none && report.childElementCount === 0;
      total.hidden = about.hidden = retry.hidden = none;
      buttons.hidden = list.hidden = open === 0;
      all.hidden = !pushed;
      setText(total, `${now.complete ? "" : "at least "}${count(open)} open`);
      if (now.deadLetterTopic !== null && explained !== `${now.deadLetterTopic} ${pushed}`) {
        explained = `${now.deadLetterTopic} ${pushed}`;
        explain(now.deadLetterTopic);
      }
      rows(now.items, (/** @type {Letter} */ letter) => `${letter.partition} ${letter.offset} ${letter.at}`);
      setText(rest, [
        open > now.items.length && `Showing the first ${count(now.items.length)} of ${count(open)}.`,
        !now.complete && "The server has not read all of the dead-letter topic, so more may be open.",
      ].filter(Boolean).join(" "));
    },
  };
}

/**
 * Returns the pages of open letters.
 * @param {string} at the API path of the list
 * @returns {Promise<Letter[][]>}
 */
async function allPages(at) {
  const pages = [];
  /** @type {string | null} */
  let pageToken = "";
  while (pageToken !== null) {
    /** @type {components["schemas"]["DeadLetterList"]} */
    const page = await get(at + query({ limit: 1000, pageToken }));
    pages.push(page.items);
    pageToken = page.nextPageToken;
  }
  return pages;
}
