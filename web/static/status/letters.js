// The open dead letters of a consumer, with buttons that resend and dismiss them.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @import { Deletions } from "./deletions.js" */
/** @typedef {components["schemas"]["DeadLetter"]} Letter */
/** @typedef {Letter & import("./labels.js").Label} Labelled */
/** @typedef {components["schemas"]["PushAttempt"]} Attempt */
/** @typedef {Omit<components["schemas"]["DeadLetterList"], "items"> & {items: Labelled[], closed: Labelled[]}} Letters
 *   closed has those that are still on the screen, although they are no longer open */
/** @typedef {{isAdmin: boolean, isPushed: boolean, isPaused: boolean, attempts: Attempt[]}} Circumstances */

import { action, ask } from "./actions.js";
import { call, get, path, query } from "./api.js";
import { h, keyed, replace, setText } from "./dom.js";
import { count, counted, position } from "./format.js";
import { listHold } from "./hold.js";
import { labeller } from "./labels.js";
import { hasRecord, letterRow } from "./letter-row.js";
import { accepted as wasAccepted, inQueues, removeQuotes, resend, resendNote } from "./resend.js";
import { retrySteps } from "./retry.js";
import { setting } from "./settings.js";
import { link, pastFailure } from "./view.js";

const shownLetters = 50;

const keyOf = (/** @type {Letter} */ letter) => `${letter.partition} ${letter.offset} ${letter.at}`;
const byPosition = (/** @type {Letter} */ a, /** @type {Letter} */ b) => a.partition - b.partition || a.offset - b.offset;

/**
 * Returns the panel of a consumer's dead letters. It is hidden while none is open and it has nothing to report.
 * read gives what show takes: the first letters, or why there are none.
 * @param {string} topic
 * @param {string} consumer
 * @param {Deletions} deletions
 * @param {() => Promise<void>} refresh loads the view again
 * @returns {{
 *   element: HTMLElement, read: (signal: AbortSignal) => Promise<Letters | "none" | "forbidden">,
 *   show: (letters: Letters, circumstances: Circumstances) => void, forgetQuotes: () => void, close: () => void,
 * }}
 */
export function letters(topic, consumer, deletions, refresh) {
  const at = path`/topics/${topic}/consumers/${consumer}/dead-letters`;
  /** @type {ReturnType<typeof setting<components["schemas"]["DeadLetterList"]>>} */
  const readList = setting(at + query({ limit: shownLetters }), "inspect", topic);
  const labelled = labeller(topic, deletions);
  let open = 0;
  /** @type {string | undefined} of the list that has counted the open letters */
  let cursor;
  /** @type {Circumstances} */
  let circumstances = { isAdmin: false, isPushed: false, isPaused: false, attempts: [] };
  let explained = ""; // what the advice was written for
  let stopped = false; // by the user, while all are resent
  /** @type {Labelled[]} the first open letters */
  let listed = [];
  /** @type {Labelled[]} */
  let closedLetters = [];
  /** @type {Labelled[]} those in the list, which differ while it is held */
  let shown = [];
  /** @type {Set<string>} the letters that a finger has closed. They keep their rows, or the next row would slide under it */
  const tapped = new Set();
  /** @type {Map<string, Attempt>} the last failed resend of each record, by position */
  const failedResends = new Map();
  /** @type {HTMLElement | null} the note in the row that the user has last closed */
  let lastResult = null;
  let isChangeRequested = false; // the user has just dismissed all, and the dialog has left the pointer on the list
  const report = h("div", { class: "part", id: "letters-report", role: "status" });
  const total = h("span", { class: "tag wait", id: "letters-open" });
  const about = h("p", { class: "muted" });
  const retry = h("div", { class: "part", id: "letters-retry" });
  const list = h("ol", { class: "cases", "aria-label": "Open dead letters" });
  const rest = h("p", { class: "muted small" });
  const rows = keyed(list, row);
  const hold = listHold(list, drawRows);
  const stop = h("button", { type: "button", class: "small-button", hidden: true, onclick: close }, "Stop");
  const all = action("Resend all", report, resendAll);
  const buttons = h("div", { class: "buttons" }, stop, all, action("Dismiss all…", report, dismissAll));
  const head = h("div", { class: "links panel-head" }, h("h2", null, "Dead letters ", total), buttons);
  const element = h("section", { class: "panel", "aria-label": "Dead letters", hidden: true }, head, about, retry, report, list, rest, hold.note);

  // Says where the letters are, and how to retry them.
  function explain(/** @type {string} */ deadLetterTopic) {
    const { isAdmin, isPushed, isPaused } = circumstances;
    const subject = JSON.stringify([deadLetterTopic, isAdmin, isPushed, isPaused]);
    if (subject === explained) {
      return;
    }

    explained = subject;
    const resendAdvice = isPaused ? "The push is paused. Resume it to resend them." : "A resent record keeps its original id.";
    const advice = isPushed ? resendAdvice : "Fix the handler, and then copy the records to the consumer's own retry topic.";
    replace(about, "These records could not be processed, and were copied to ", link(h("code", null, deadLetterTopic), "topics", deadLetterTopic), ". ", isAdmin && advice);
    replace(retry, isAdmin && !isPushed && retrySteps(topic, consumer));
  }

  const mayResend = () => circumstances.isAdmin && circumstances.isPushed && !circumstances.isPaused;

  function noteAttempt(/** @type {Attempt | null} */ attempt) {
    if (attempt !== null && !wasAccepted(attempt) && attempt.at > (failedResends.get(position(attempt))?.at ?? "")) {
      failedResends.set(position(attempt), attempt);
    }
  }

  function failedResendOf(/** @type {Letter} */ letter) {
    const attempt = failedResends.get(position(letter));
    return attempt !== undefined && attempt.at > letter.at ? attempt : undefined;
  }

  function close() {
    stopped = true;
  }

  function row(/** @type {Letter} */ letter) {
    return letterRow(topic, consumer, letter, {
      keepHeight: hold.keepHeight,
      onAttempt: noteAttempt,
      onPress(pressed) {
        if (!hold.isTouched()) {
          return;
        }

        tapped.add(keyOf(letter));
        for (const part of [head, pressed]) { // both can lose their buttons
          part.style.minHeight = `${part.getBoundingClientRect().height}px`;
        }
      },
      onResult(note, isClosed) {
        if (!isClosed) {
          tapped.delete(keyOf(letter));
        }
        lastResult = isClosed && stop.hidden ? note : null; // it must not replace the report of "Resend all"
        return refresh();
      },
    });
  }

  function drawRows() {
    const wanted = [...listed, ...closedLetters.filter((letter) => tapped.has(keyOf(letter)))].sort(byPosition);
    const isOutdated = wanted.map(keyOf).join() !== shown.map(keyOf).join();
    const isHeld = hold.keepsBack(isOutdated && open > 0 && !isChangeRequested);
    const latest = new Map([...listed, ...closedLetters].map((letter) => [keyOf(letter), letter]));
    shown = isHeld ? shown.map((letter) => latest.get(keyOf(letter)) ?? letter) : wanted;
    rows(shown.map((letter) => ({ ...letter, mayResend: mayResend(), mayDismiss: circumstances.isAdmin, failedResend: failedResendOf(letter) })), keyOf);

    if (lastResult !== null && !list.contains(lastResult)) { // its row has gone
      replace(report, lastResult);
      lastResult = null;
    }
  }

  async function dismissAll() {
    const until = cursor; // the list goes on loading while the question is open
    const consequence = h("p", null, "Dismissing closes these dead letters without resending them. Their copies stay in the dead-letter topic.");
    if (!await ask(`Dismiss ${counted(open, "dead letter")} of "${consumer}"?`, "Dismiss all", consequence)) {
      return;
    }

    const { dismissed } = await call("POST", `${at}/dismiss`, { all: true, until });
    replace(report, h("p", { class: "note" }, `${counted(dismissed, "dead letter was", "dead letters were")} dismissed.`));
    tapped.clear();
    isChangeRequested = true;
    await refresh();
    isChangeRequested = false;
  }

  // Tries each letter that is open now once, unless it is closed before its turn, and those of one key in order.
  async function resendAll() {
    const progress = h("p", { class: "note" }, "Resending…");
    const wanted = open;
    let [tried, accepted, closed] = [0, 0, 0];
    /** @type {Map<string, HTMLElement>} the last one of each kind */
    const failures = new Map();
    replace(report, progress);
    lastResult = null;
    report.ariaBusy = "true"; // so that a screen reader says only the result
    stopped = stop.hidden = false;
    const tryOne = async (/** @type {Letter} */ letter) => {
      const resent = await resend(topic, consumer, letter, { ifOpen: true });
      noteAttempt(resent.attempt);
      if (resent.result === "accepted") {
        accepted++;
      } else if (resent.closed) {
        closed++;
      } else {
        failures.set(`${resent.result} ${resent.reason}`, resendNote(letter, resent, { isDeadLetter: true }));
      }
      tried++;
      hold.keepHeight(report);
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
    // `wanted` is from the last poll, so it only stands in for the letters that the run has not reached.
    const total = stopped || failures.has("error") ? Math.max(tried, wanted) : tried;
    const summary = [
      `${count(accepted)} of ${counted(total - closed, "dead letter")} ${accepted === 1 ? "was" : "were"} delivered.`,
      closed > 0 && `${counted(closed, "other was", "others were")} dismissed or resent meanwhile, and skipped.`,
    ].filter(Boolean).join(" ");
    hold.keepHeight(report);
    replace(report, h("p", { class: `note ${failures.size === 0 && !stopped ? "good" : "wait"}` }, summary), [...failures.values()]);
    if (element.isConnected) {
      await refresh();
    }
  }

  return {
    element, close,
    forgetQuotes: () => removeQuotes(report),
    async read(signal) {
      const now = await readList(signal);
      if (typeof now === "string") {
        return now;
      }

      // The server no longer says whether the record of a closed letter was erased, so its label has to tell.
      const openKeys = new Set(now.items.map(keyOf));
      const labels = await labelled([...now.items, ...shown.filter((letter) => !openKeys.has(keyOf(letter)))], now.deadLetterTopic, signal);
      const closed = labels.slice(now.items.length).map((letter) => (letter.isMissing ? { ...letter, erased: true } : letter));
      return { ...now, items: labels.slice(0, now.items.length), closed };
    },
    show(now, latest) {
      [open, cursor, listed, closedLetters, circumstances] = [now.open, now.cursor, now.items, now.closed, latest];
      const positions = new Set(listed.map(position));
      for (const attempt of latest.attempts.filter((a) => positions.has(position(a)))) {
        noteAttempt(attempt);
      }
      drawRows();

      const none = open === 0 && now.complete && shown.length === 0;
      element.hidden = none && report.childElementCount === 0;
      total.hidden = about.hidden = retry.hidden = none;
      list.hidden = shown.length === 0;
      buttons.hidden = open === 0 || !latest.isAdmin;
      all.hidden = !mayResend() || (open === listed.length && !listed.some(hasRecord));
      setText(total, `${now.complete ? "" : "at least "}${count(open)} open`);
      if (now.deadLetterTopic !== null) {
        explain(now.deadLetterTopic);
      }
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
