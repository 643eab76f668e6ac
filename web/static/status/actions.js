// Buttons that change something, and the question that comes before a change which is hard to undo.

import { h, replace } from "./dom.js";
import { singlePress } from "./press.js";
import { pastFailure } from "./view.js";

/** @typedef {string | Node | false | null} Content */

/**
 * Returns a button that runs a task, one at a time. An error of the task is shown in the element `report`.
 * @param {string} name
 * @param {HTMLElement} report
 * @param {() => Promise<void>} task
 * @returns {HTMLButtonElement}
 */
export function action(name, report, task) {
  const button = h("button", { type: "button", class: "small-button", ...singlePress(run) }, name);
  async function run() {
    // The attribute disabled would take the focus away from the button.
    if (button.ariaDisabled === "true") {
      return;
    }
    button.ariaDisabled = "true";
    try {
      await task();
    } catch (error) {
      replace(report, pastFailure(error));
    } finally {
      button.ariaDisabled = null;
    }
  }
  return button;
}

/**
 * Asks a question in a dialog, and returns whether the user has agreed. Inputs in the content must be valid for that.
 * @param {string} question
 * @param {string} verb the name of the button that agrees
 * @param {...Content} content
 * @returns {Promise<boolean>}
 */
export function ask(question, verb, ...content) {
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    dialog.close("agreed");
  };
  const cancel = h("button", { type: "button", ...singlePress(() => dialog.close()) }, "Cancel");
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-labelledby": "question" }, h("form", { class: "part", onsubmit },
    h("h2", { id: "question" }, question), content,
    h("div", { class: "buttons" }, cancel, h("button", { class: "danger", ...singlePress() }, verb))));
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "agreed");
    });
  });
}

/**
 * Cancels the open question, which is about a view that is going away.
 * @returns {void}
 */
export function cancelQuestion() {
  document.querySelector("dialog")?.close();
}
