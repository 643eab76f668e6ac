// The buttons that move between the pages of a long list.

import { h, setText } from "./dom.js";
import { count } from "./format.js";
import { savedState, saveState } from "./view-state.js";

/**
 * Returns the buttons, which are hidden while there is only one page. A view loads the page that begins at cursor(),
 * and then calls show with the cursor of the next page, or with null after the last.
 * @template Cursor
 * @param {Cursor} first the cursor of the first page
 * @param {() => void} refresh loads the view again
 * @param {string} [name] of the list, if Back should return to the same page of it
 * @returns {{element: HTMLElement, cursor: () => Cursor, index: () => number, reset: () => void, show: (next: Cursor | null) => void}}
 */
export function pager(first, refresh, name) {
  // The API can only page forward, so going back needs the cursors of the earlier pages.
  let visited = name === undefined ? [first] : savedState(`${name} pages`, [first]);
  /** @type {Cursor | null} */
  let next = null;
  const number = h("span", { class: "muted small", role: "status" });
  const back = h("button", { type: "button", class: "small-button", onclick: () => visited.length > 1 && go(visited.slice(0, -1)) }, "Previous page");
  const forward = h("button", { type: "button", class: "small-button", onclick: () => next !== null && go([...visited, next]) }, "Next page");
  const element = h("div", { class: "links pager", hidden: true }, back, number, forward);

  function setVisited(/** @type {Cursor[]} */ cursors) {
    visited = cursors;
    next = null;
    if (name !== undefined) {
      saveState(`${name} pages`, cursors);
    }
  }

  function go(/** @type {Cursor[]} */ cursors) {
    setVisited(cursors);
    refresh();
  }

  return {
    element,
    cursor: () => visited[visited.length - 1],
    index: () => visited.length - 1,
    reset: () => setVisited([first]),
    show(following) {
      next = following;
      element.hidden = visited.length === 1 && next === null;
      // The attribute disabled would take the focus away from a button when it reaches the first or last page.
      back.ariaDisabled = String(visited.length === 1);
      forward.ariaDisabled = String(next === null);
      setText(number, `Page ${count(visited.length)}`);
    },
  };
}
