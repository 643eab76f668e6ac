// Holds a list still while the user is in it, so that no row moves away from under the pointer, and says that it does.

import { h, setText } from "./dom.js";

/**
 * Returns the hold of a list. Before the list moves its rows, it calls keepsBack, and leaves them if that returns true.
 * The hold calls redraw when the reason for that may have ended. The note belongs next to the list. Call keepHeight
 * before changing an element in or above the list, whose new height would move the rows too.
 *
 * A finger does not rest on a list, so it holds nothing. isTouched tells whether the list was last used with one.
 * @param {HTMLElement} list
 * @param {() => void} redraw
 * @returns {{
 *   note: HTMLElement, keepsBack: (isOutdated: boolean) => boolean, keepHeight: (element: HTMLElement) => void, isTouched: () => boolean,
 * }}
 */
export function listHold(list, redraw) {
  const note = h("p", { class: "note wait small held-note", role: "status" });
  let isMouse = false; // a touch screen leaves :hover on the element that was last tapped
  let isTouched = false;

  list.addEventListener("pointerover", (event) => {
    isMouse = event.pointerType === "mouse";
  });
  list.addEventListener("pointerdown", (event) => {
    isTouched = event.pointerType !== "mouse";
  });
  list.addEventListener("keydown", () => {
    isTouched = false;
  });
  for (const type of ["pointerleave", "focusout", "toggle"]) {
    // The timer lets the focus arrive at its next element. A toggle event does not bubble, so it must be captured.
    list.addEventListener(type, () => note.textContent !== "" && setTimeout(redraw), { capture: true });
  }

  const isPointedAt = () => isMouse && list.matches(":hover");

  function reason() {
    if (list.querySelector("details[open]") !== null) {
      return "a record is open";
    }
    if (isPointedAt()) {
      return "the pointer is on it";
    }
    return list.querySelector(":focus-visible") === null ? "" : "it has the keyboard focus";
  }

  return {
    note,
    isTouched: () => isTouched,
    keepsBack(isOutdated) {
      const why = isOutdated ? reason() : "";
      setText(note, why && `This list has changed, but is paused while ${why}.`);
      return why !== "";
    },
    keepHeight(element) {
      if (!isPointedAt()) {
        return;
      }

      element.style.height = `${element.getBoundingClientRect().height}px`;
      element.classList.add("held-height");
      list.addEventListener("pointerleave", () => {
        element.style.height = "";
        element.classList.remove("held-height");
      }, { once: true });
    },
  };
}
