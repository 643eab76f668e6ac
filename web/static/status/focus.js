// Keeps the keyboard focus in place when the focused element is removed or hidden, such as the button of a dead
// letter that has been dismissed. The browser would move the focus to the body, and a screen reader would start again
// at the top of the page.

/** @typedef {{element: HTMLElement, index: number}} Ancestor index is that of its child that contained the focus */

/**
 * Watches an element. When the focus is lost inside it, the focus goes to the list item that has taken the place of
 * the focused one, or else to the enclosing section. It never goes to another button, which a second press of Enter
 * would activate.
 * @param {HTMLElement} root
 * @returns {void}
 */
export function keepFocusIn(root) {
  /** @type {HTMLElement | null} */
  let focused = null;
  /** @type {Ancestor[]} those of the focused element, recorded while it is still in the document */
  let ancestors = [];

  root.addEventListener("focusin", (event) => {
    focused = /** @type {HTMLElement} */ (event.target);
    ancestors = ancestorsOf(focused, root);
  });
  // Browsers may also send focusout when they remove an element. The delay lets the observer handle that case first.
  root.addEventListener("focusout", () => setTimeout(() => {
    if (document.activeElement !== focused) {
      focused = null;
    }
  }));
  new MutationObserver(() => {
    const active = document.activeElement;
    if (focused === null || (active !== focused && active !== document.body)) {
      return;
    }
    // A visible element loses the focus if its row is moved within a list.
    const target = isRendered(focused) ? focused : successor(ancestors) ?? root.querySelector("h1") ?? root;
    if (target !== active) {
      if (target !== focused) {
        target.tabIndex = -1;
      }
      target.focus({ preventScroll: true });
    }
  }).observe(root, { subtree: true, childList: true, attributeFilter: ["hidden"] });
}

/**
 * Tells whether an element is in the document and not hidden.
 * @param {HTMLElement} element
 * @returns {boolean}
 */
function isRendered(element) {
  return element.checkVisibility?.() ?? element.getClientRects().length > 0; // Safari before 17.4 lacks the first
}

/**
 * @param {HTMLElement} element
 * @param {HTMLElement} root
 * @returns {Ancestor[]} the innermost first
 */
function ancestorsOf(element, root) {
  const ancestors = [];
  for (let child = element; child !== root && child.parentElement !== null; child = child.parentElement) {
    ancestors.push({ element: child.parentElement, index: [...child.parentElement.children].indexOf(child) });
  }
  return ancestors;
}

/**
 * @param {Ancestor[]} ancestors
 * @returns {HTMLElement | undefined}
 */
function successor(ancestors) {
  for (const { element, index } of ancestors.filter((a) => isRendered(a.element))) {
    if (element.matches("ol, ul") && element.childElementCount > 0) {
      return /** @type {HTMLElement} */ (element.children[Math.min(index, element.childElementCount - 1)]);
    }
    if (element.matches("li, section")) {
      return element;
    }
  }
  return undefined;
}
