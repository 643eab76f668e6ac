// The parts of all views: polling, links, tables.

import { Problem, root, useToken } from "./api.js";
import { h, keyed, replace, setAttribute, setText } from "./dom.js";
import { clock, count } from "./format.js";
import { listHold } from "./hold.js";
import { setName, wrappableName } from "./names.js";
import { serverNow } from "./server-clock.js";
import { savedField, savedState, saveState } from "./view-state.js";

const goneCodes = ["unknown-topic", "unknown-partition", "unknown-consumer", "unknown-snapshot", "unknown-producer-id"];

// The server's message for these reasons already says what the token lacks.
const permissionReasons = ["scope-missing", "topic-not-covered"];

/**
 * Returns a view: {title, element, refresh(), retitle(text), close()}. It calls load(signal) now, every few
 * seconds, and on refresh(), and shows its error. above are the links of the breadcrumbs.
 *
 * Sentences such as "There is no topic yet" have the class none. They are hidden unless the last load has succeeded.
 * With isAboutTopic, the view shows only the error once its topic, partition, consumer, snapshot or producer is gone,
 * or if the token does not cover its topic.
 */
export function view({ title, above = /** @type {Node[]} */ ([]), load, seconds = 2, isAboutTopic = false }, ...content) {
  const trouble = h("div");
  const heading = h("h1", { tabindex: "-1" }, wrappableName(title));
  const element = h("div", { class: "view", "data-unsure": load !== undefined },
    above.length > 0 && h("p", { class: "crumbs small" }, above.map((link) => [link, " / "])), heading, trouble, content);
  /** @type {ChildNode[]} the content, while it is not in the document */
  const removed = [];
  const poll = load && repeat(seconds, async (signal) => {
    await load(signal);
    replace(trouble);
    element.append(...removed.splice(0));
    setAttribute(element, "data-unsure", false);
  }, (error) => {
    setAttribute(element, "data-unsure", true);
    showFailure(trouble, error);
    if (isAboutTopic && (goneCodes.includes(error.code) || error.reason === "topic-not-covered")) {
      while (trouble.nextSibling !== null) {
        removed.push(element.removeChild(trouble.nextSibling));
      }
    }
  });
  return {
    title, element, refresh: poll?.now, close: poll?.close,
    retitle(text) {
      this.title = text;
      setName(heading, text);
      setAttribute(heading, "translate", text !== title && "no"); // a name or an event id
    },
  };
}

/** Returns a panel with a heading. */
export function panel(title, ...content) {
  return h("section", { class: "panel", "aria-label": title }, h("h2", null, title), content);
}

const firstSeconds = 1; // a rate needs two loads, so the second comes early
const restraint = 20; // the pause is this many times the duration of a request
const longestPause = 15_000; // but one slow answer does not leave old figures on the screen for minutes

// Runs a task repeatedly. now() runs it at once, and aborts the run in progress.
function repeat(seconds, task, fail) {
  let abort = new AbortController();
  let timer = 0;
  let interval = Math.min(seconds, firstSeconds);
  async function now() {
    clearTimeout(timer);
    abort.abort();
    abort = new AbortController();
    const { signal } = abort;
    const began = performance.now();
    try {
      await task(signal);
    } catch (error) {
      if (signal.aborted) {
        return;
      }
      fail(error);
    }
    if (!signal.aborted) {
      timer = setTimeout(now, Math.max(interval * 1000, Math.min(longestPause, restraint * (performance.now() - began))));
      interval = seconds;
    }
  }
  now();
  return {
    now,
    close() {
      clearTimeout(timer);
      abort.abort();
    },
  };
}

/** Forgets the token, and all that the page has loaded with it. */
export function signOut() {
  useToken("");
  location.reload();
}

/** Returns a button that forgets the token, and asks for another one. */
export function anotherToken() {
  return h("button", { type: "button", class: "small-button", onclick: signOut }, "Use another token");
}

/** Returns a note about a problem, with a link to its page. */
export function failure(error) {
  if (!(error instanceof Problem)) {
    throw error;
  }
  const isOfAnotherCaller = error.code === "forbidden" && !permissionReasons.includes(error.reason);
  const { message } = error;
  return h("p", { class: "note lost", role: "alert" }, `${message.charAt(0).toUpperCase()}${message.slice(1)}. `,
    isOfAnotherCaller && "This needs a token with the admin scope. ",
    error.code !== "" && h("a", { href: `${root}/problems/${error.code}` }, "What this means"),
    error.code === "forbidden" && [" ", anotherToken()]);
}

// What to say of a problem that can end by itself, by its code.
const pastSentences = {
  "": "the request got no response",
  "push-paused": "the record was not sent, because the push was paused",
};

/**
 * Returns a note about a request that the page does not repeat. Nothing updates that note, so it says when the request
 * failed, and not what the server's state is.
 * @param {unknown} error
 * @returns {HTMLElement}
 */
export function pastFailure(error) {
  if (!(error instanceof Problem)) {
    throw error;
  }
  const what = pastSentences[error.code] ?? `the request failed: ${error.message}`;
  return failure(new Problem({ code: error.code, reason: error.reason, detail: `At ${clock(serverNow())}, ${what}` }));
}

/**
 * Shows a problem in an element, unless it is there already. A request that fails every few seconds would otherwise be
 * read aloud each time, and the note's button would lose the focus.
 */
export function showFailure(element, error) {
  const note = failure(error);
  if (note.textContent !== element.textContent) {
    replace(element, note);
  }
}

/** Returns the address of a view: address("topics", "orders", 0). */
export function address(...parts) {
  return `#/${parts.map(encodeURIComponent).join("/")}`;
}

/** Returns a link to a view. */
export function link(text, ...parts) {
  const isName = parts.slice(1).includes(text);
  return h("a", { href: address(...parts), translate: isName && "no" }, typeof text === "string" ? wrappableName(text) : text);
}

/** What a producer is called: its name, or else its id. */
export function producerName({ name, pid }) {
  return name ?? String(pid);
}

/** Returns a function that turns counters into rates per second: rates()(name, value). */
export function rates() {
  const known = new Map();
  return (name, value) => {
    const now = performance.now();
    const before = known.get(name);
    known.set(name, { now, value });
    return before === undefined || value < before.value ? null : (value - before.value) / ((now - before.now) / 1000);
  };
}

/** Compares names as people do: "t2" comes before "t10", and "a" before "B". */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** Returns the search box of a list. It is hidden at first, because a short list needs none. */
export function searchBox(name, oninput) {
  return savedField(`${name} search`,
    h("input", { type: "search", class: "list-search", placeholder: "Search", "aria-label": `Search ${name}`, autocomplete: "off", spellcheck: "false", oninput, hidden: true }));
}

const pageSize = 100; // rows

/**
 * Returns a table: {element, order, searchText(), show(rows, more, searched), showPage(rows, id, more), sayIfEmpty(text), relabel(id, text)}.
 *
 * Each column has an id and a name, and either text(row) or node(row), which is called once per
 * row. Numeric columns have by(row) for sorting. to(row) makes the text a link to a view. wide
 * columns are hidden on small screens, fixed ones cannot be sorted. A table can have one optional
 * column, which is hidden while it is empty. tag(row) gives {text, tone} for
 * a tag after a link, or null. With cards, small screens show each row as a card instead. Rows for
 * which failed(row) is true stand out. A browser does not translate the cells of verbatim columns. notes
 * explain columns, and are hidden with an empty table. A note on wide columns needs the class wide.
 *
 * key(row) identifies a row. With ask the server sorts: ask() is called when the order changes, and
 * more tells that there are further rows. With search the server searches: search() is called
 * when the text changes. showPage is for a view that pages through a list or filters it itself. Its id changes
 * when the user has asked for other rows.
 *
 * While the user is in a table that holds, its texts change, but its rows move only on request. Back restores
 * the search, the order and the number of rows.
 */
export function table({ name, columns, key, empty, sort, ask, search, cards = false, holds = true, notes = /** @type {Node[]} */ ([]), failed = /** @type {(row: any) => boolean} */ (() => false) }) {
  let all = [];
  let last = []; // the visible rows
  let limit = savedState(`${name} rows`, pageSize);
  let more = false; // the server has further rows
  let page = 0;
  let loaded = ""; // the text that the rows were searched for
  const savedOrder = savedState(`${name} order`, {});
  const order = columns.some((c) => c.id === savedOrder.id) ? { ...savedOrder } : { id: sort ?? columns[0].id, descending: sort !== undefined };
  const heads = columns.map((c, i) => h("th", { scope: "col", class: classOf(c, i) },
    c.fixed ? c.name : h("button", { type: "button", class: "sort", onclick: () => sortBy(c) }, c.name)));
  const body = h("tbody");
  const grid = h("table", { "aria-label": name, class: cards && "cards", hidden: true },
    notes.length > 0 && h("caption", null, notes), h("thead", null, h("tr", null, heads)), body);
  const words = searchBox(name, typed);
  const note = h("p", { class: "muted small" });
  const next = h("button", { type: "button", hidden: true, onclick: showMore }, "Show more");
  const hold = listHold(body, () => render(false));
  const element = h("div", { class: "table-scroll" }, !ask && words, grid, note, next, hold.note);
  const rows = keyed(body, (row) => {
    const cells = columns.map((c, i) => {
      const content = c.node?.(row) ?? (c.to && h("a"));
      const translate = (c.verbatim || c.to) && "no"; // the text of a link is a name
      return h(i === 0 ? "th" : "td", { scope: i === 0 && "row", class: classOf(c, i), translate, "data-column": c.id, "data-label": c.name }, content, c.tag && h("span"));
    });
    return {
      element: h("tr", { class: failed(row) && "failed" }, cells),
      update: (now) => columns.forEach((c, i) => {
        if (c.to) {
          setAttribute(cells[i].firstChild, "href", address(...c.to(now)));
        }
        if (c.tag) {
          const tag = c.tag(now);
          setText(cells[i].lastChild, tag?.text ?? "");
          setAttribute(cells[i].lastChild, "class", tag && `tag ${tag.tone}`);
        }
        if (c.text) {
          c.to ? setName(cells[i].firstChild, c.text(now)) : setText(cells[i], c.text(now));
          setAttribute(cells[i], "data-zero", c.by && c.by(now) === 0);
        }
      }),
    };
  });

  function showMore() {
    limit += pageSize;
    saveState(`${name} rows`, limit);
    render(true);
  }

  function typed() {
    search?.();
    render(true);
  }

  function classOf(c, i) {
    return [c.by && i > 0 && "num", c.wide && "wide", c.optional && "optional"].filter(Boolean).join(" ") || null;
  }

  function sortBy(c) {
    // Names start with A, numbers with the largest.
    order.descending = order.id === c.id ? !order.descending : c.by !== undefined;
    order.id = c.id;
    saveState(`${name} order`, order);
    ask ? ask() : render(true);
  }

  function wanted() {
    if (ask) {
      return all;
    }
    const { by, text } = columns.find((c) => c.id === order.id);
    const sign = order.descending ? -1 : 1;
    const searched = words.value.trim().toLowerCase();
    return all.filter((row) => columns.some((c, i) => (i === 0 || !c.by) && c.text?.(row).toLowerCase().includes(searched)))
      .sort((a, b) => sign * (by ? by(a) - by(b) : compareNames(text(a), text(b))));
  }

  function render(moved) {
    let now = wanted();
    const rest = now.length > limit;
    now = now.slice(0, limit);
    const isOutdated = now.length !== last.length || now.some((row, i) => key(row) !== key(last[i]));
    if (hold.keepsBack(holds && !moved && isOutdated)) {
      const known = new Map(all.map((row) => [key(row), row]));
      now = last.map((row) => known.get(key(row)) ?? row);
    }
    last = now;
    rows(now, key);
    grid.hidden = now.length === 0;
    setText(note, remark(now.length));
    note.classList.toggle("none", now.length === 0);
    next.hidden = !rest;
    words.hidden = all.length < 8 && loaded === "" && words.value === "" && document.activeElement !== words;
    columns.forEach((c, i) => setAttribute(heads[i], "aria-sort", order.id === c.id && (order.descending ? "descending" : "ascending")));
  }

  function remark(shown) {
    if (search && loaded !== words.value.trim()) {
      return "Searching…";
    }
    if (more && !search && !ask) { // the search here covers only what was loaded
      return `${shown > 0 ? "" : "Nothing matches here. "}The page has loaded only the first ${count(all.length)} rows.`;
    }
    if (shown > 0) {
      return more ? `Showing the first ${count(shown)}. Search ${ask ? "or sort " : ""}to find others.` : "";
    }
    return all.length > 0 || loaded !== "" ? "Nothing matches." : empty;
  }

  return {
    element, order,
    searchText: () => words.value.trim(),
    relabel: (id, text) => setText(heads[columns.findIndex((c) => c.id === id)].firstChild, text),
    sayIfEmpty(text) {
      empty = text;
    },
    show(list, further = false, searched = "") {
      const other = searched !== loaded;
      [all, more, loaded] = [list, further, searched];
      render(other);
    },
    showPage(list, id, further = false) {
      const other = id !== page;
      [all, page, more] = [list, id, further];
      render(other);
    },
  };
}
