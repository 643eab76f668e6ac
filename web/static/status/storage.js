// Settings that the page keeps in the browser.

/**
 * Returns a text that is saved in Web Storage. A browser that blocks cookies throws on any access to that storage,
 * and one whose storage is full throws on writes. The text is then kept in memory, until the page is reloaded.
 * @param {"localStorage" | "sessionStorage"} area
 * @param {string} key
 * @returns {{get: () => string, set: (text: string) => void}}
 */
export function storedText(area, key) {
  /** @type {string | null} */
  let unsaved = null;
  return {
    get() {
      try {
        return unsaved ?? globalThis[area].getItem(key) ?? "";
      } catch {
        return "";
      }
    },
    set(text) {
      try {
        globalThis[area].setItem(key, text);
        unsaved = null;
      } catch {
        unsaved = text;
      }
    },
  };
}

/**
 * Returns a set of names that is saved in localStorage. Only the newest names are saved, up to the limit.
 * @param {string} key
 * @param {number} limit
 * @returns {{has: (name: string) => boolean, add: (name: string) => void}}
 */
export function storedSet(key, limit) {
  const stored = storedText("localStorage", key);
  /** @type {Set<string>} */
  let names;
  try {
    names = new Set(JSON.parse(stored.get()));
  } catch {
    names = new Set(); // Nothing was saved, or it is not a list.
  }
  return {
    has: (name) => names.has(name),
    add(name) {
      names.add(name);
      stored.set(JSON.stringify([...names].slice(-limit)));
    },
  };
}
