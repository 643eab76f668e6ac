// Keeps a view's searches, orders and pages in its entry of the browser's history, so that Back and Reload restore them.

/**
 * Returns what was saved under a name in the current entry, or else the initial value.
 * @template T
 * @param {string} name
 * @param {T} initial
 * @returns {T}
 */
export function savedState(name, initial) {
  return history.state?.[name] ?? initial;
}

/**
 * @param {string} name
 * @param {unknown} value
 * @returns {void}
 */
export function saveState(name, value) {
  try {
    history.replaceState({ ...history.state, [name]: value }, "");
  } catch {
    // Safari limits how often a page may do this. The view works without it.
  }
}

/**
 * Restores the value of an input or a select element, and saves its changes.
 * @template {HTMLInputElement | HTMLSelectElement} Field
 * @param {string} name
 * @param {Field} field
 * @returns {Field}
 */
export function savedField(name, field) {
  field.value = savedState(name, field.value);
  field.addEventListener("input", () => saveState(name, field.value));
  return field;
}
