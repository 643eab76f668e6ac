// One open dead letter, with its buttons and the result of the one that was last pressed.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["DeadLetter"]} Letter */
/** @typedef {components["schemas"]["PushAttempt"]} Attempt */
/** @typedef {Letter & import("./labels.js").Label & {mayResend: boolean, mayDismiss: boolean, failedResend?: Attempt}} ShownLetter */
/**
 * @typedef {object} List
 * @property {(element: HTMLElement) => void} keepHeight
 * @property {(row: HTMLElement) => void} onPress is called before a button's request
 * @property {(note: HTMLElement, isClosed: boolean) => Promise<void>} onResult gets the note that the row then shows, and loads the list again
 * @property {(attempt: Attempt | null) => void} onAttempt gets the attempt that a resend has made
 */

import { action } from "./actions.js";
import { call, path } from "./api.js";
import { h, replace, setAttribute, setText } from "./dom.js";
import { ago, dateTime, moment, position } from "./format.js";
import { outcome, recordSubject, removeQuotes, resend, resendNote } from "./resend.js";
import { address, pastFailure } from "./view.js";

/**
 * Returns whether the server still has the record of a dead letter, as far as the list tells.
 * @param {Letter} letter
 * @returns {boolean}
 */
export const hasRecord = (letter) => !letter.differs && !letter.erased;

/**
 * Returns the row of a dead letter.
 * @param {string} topic
 * @param {string} consumer
 * @param {Letter} letter
 * @param {List} list
 * @returns {{element: HTMLElement, update: (now: ShownLetter) => void}}
 */
export function letterRow(topic, consumer, letter, list) {
  const { partition, offset } = letter;
  const place = position(letter);
  const when = h("span", { class: "faint small", title: dateTime(letter.at) });
  const [name, about, error, answer] = [h("a", { translate: "no" }), h("span", { class: "record-about", translate: "no" }), h("span"), h("samp")];
  const elsewhere = h("span", { class: "letter-differs" }, "The original record is not at this offset, for example because the topic was copied from another server.");
  const erased = h("span", null, "The original record was erased.");
  const result = h("div", { class: "part case-result", role: "status" });
  const text = h("div", { class: "case-text" }, about, error, answer, elsewhere, erased, result);
  const [again, dismiss] = [button("Resend", resendLetter), button("Dismiss", dismissLetter)];
  const buttons = h("div", { class: "buttons" }, again, dismiss);
  const element = h("li", null, name, when, text, buttons);
  const named = () => ({ partition, offset, name: name.textContent });
  /** @type {string | undefined} the time of the resend whose error the row shows */
  let shownResendAt;
  /** @type {string | undefined} the time of the last resend by this row's button */
  let ownResendAt;

  async function resendLetter() {
    const resent = await resend(topic, consumer, letter, { ifOpen: true });
    ownResendAt = resent.attempt?.at;
    list.onAttempt(resent.attempt);
    return { note: resendNote(named(), resent, { isDeadLetter: true }), isClosed: resent.result === "accepted" || resent.closed === true };
  }

  async function dismissLetter() {
    const { dismissed } = await call("POST", path`/topics/${topic}/consumers/${consumer}/dead-letters/dismiss`, { partition, offset });
    const note = h("p", { class: "note" }, recordSubject(named()), dismissed > 0 ? " was dismissed." : " had no open dead letter any more.");
    return { note, isClosed: true };
  }

  // A button is busy until its task ends, so the task waits until the list has been loaded again.
  function button(/** @type {string} */ label, /** @type {() => Promise<{note: HTMLElement, isClosed: boolean}>} */ send) {
    return action(label, result, async () => {
      list.onPress(element);
      const { note, isClosed } = await send().catch((/** @type {unknown} */ failure) => ({ note: pastFailure(failure), isClosed: false }));
      list.keepHeight(element);
      list.keepHeight(text);
      replace(result, note);
      buttons.hidden ||= isClosed;
      element.classList.toggle("closed", buttons.hidden === true);
      await list.onResult(note, isClosed);
    });
  }

  // Shows the letter's error, or that of a later resend, which also outdates the note about an earlier one.
  function showError(/** @type {ShownLetter} */ now) {
    const { failedResend } = now;
    if (failedResend?.at !== shownResendAt) {
      shownResendAt = failedResend?.at;
      list.keepHeight(element);
      list.keepHeight(text);
      if (shownResendAt !== ownResendAt && !buttons.hidden) {
        replace(result);
      }
    }

    const cause = (failedResend === undefined ? now.error : outcome(failedResend)).replace(/^\d+$/, "HTTP $&");
    setText(error, failedResend === undefined ? cause : `${cause}, when it was resent at ${moment(failedResend.at)}`);
    setText(answer, (hasRecord(now) && (failedResend ?? now).answer) || "");
  }

  return {
    element,
    update(now) {
      setText(name, now.name);
      setAttribute(name, "href", !now.differs && address("story", topic, partition, offset));
      setText(when, now.name === place ? ago(now.at) : `${place} · ${ago(now.at)}`);
      setText(about, now.about);
      showError(now);

      elsewhere.hidden = !now.differs;
      erased.hidden = !now.erased;
      error.hidden = !hasRecord(now); // the server withholds it
      again.hidden = !now.mayResend || !hasRecord(now);
      dismiss.hidden = !now.mayDismiss;
      if (now.erased) {
        removeQuotes(result);
      }
    },
  };
}
