// Pages through the topics that have consumers. The API lists consumers only by topic, so each topic on a page costs a request.

/** @typedef {{pageToken: string, skip: number}} Cursor a page of GET /topics, and how many of its topics with consumers to skip */
/** @typedef {{name: string, totals?: {consumers: number}}} Topic */

import { get, query } from "./api.js";
import { h } from "./dom.js";
import { pager } from "./pager.js";
import { savedField } from "./view-state.js";

const topicsPerPage = 50;

/**
 * Returns a filter and the buttons for paging, which are hidden while all topics fit on one page. load returns the
 * current page. Its id changes when the user asks for other topics.
 * @param {() => void} refresh loads the view again
 * @returns {{
 *   filter: HTMLElement, buttons: HTMLElement,
 *   load(signal: AbortSignal): Promise<{topics: Topic[], id: string, isPaged: boolean, isFiltered: boolean}>,
 * }}
 */
export function consumerTopics(refresh) {
  const pages = pager({ pageToken: "", skip: 0 }, refresh, "topics");
  let typing = 0;
  const oninput = () => {
    pages.reset();
    clearTimeout(typing);
    typing = window.setTimeout(refresh, 200);
  };
  const input = savedField("topic filter", h("input", { id: "filter-topic", type: "search", autocomplete: "off", spellcheck: "false", oninput }));
  const filter = h("div", { class: "filters", role: "search", hidden: true }, h("label", null, "Filter all topics", input));

  return {
    filter,
    buttons: pages.element,
    async load(signal) {
      const search = input.value.trim();
      const { topics, next } = await readPage(pages.cursor(), search, signal);

      const isPaged = next !== null || pages.index() > 0;
      pages.show(next);
      filter.hidden &&= !isPaged && search === "";
      return { topics, id: `${pages.index()} ${search}`, isPaged, isFiltered: search !== "" };
    },
  };
}

/**
 * @param {Cursor} cursor
 * @param {string} search
 * @param {AbortSignal} signal
 * @returns {Promise<{topics: Topic[], next: Cursor | null}>}
 */
async function readPage({ pageToken, skip }, search, signal) {
  /** @type {{items: Topic[], nextPageToken: string | null}} */
  const { items, nextPageToken } = await get(`/topics${query({ limit: 1000, totals: true, search, pageToken })}`, signal);
  const topics = items.filter((t) => t.totals?.consumers !== 0).slice(skip);

  if (topics.length > topicsPerPage) {
    return { topics: topics.slice(0, topicsPerPage), next: { pageToken, skip: skip + topicsPerPage } };
  }
  return { topics, next: nextPageToken === null ? null : { pageToken: nextPageToken, skip: 0 } };
}
