// The records of a topic or partition: one line each, and details on a click.

import { get, path, query } from "./api.js";
import { copy, h, inUse, keyed, replace, setText } from "./dom.js";
import { bytes, clock, count, counted, dateTime, parseTime, range } from "./format.js";
import { failure, link } from "./view.js";
import { bytesOf, layOut, textOf } from "./values.js";

const pageSize = 20;

/**
 * Returns the records of a topic, or of one of its partitions: {element, restart(), close()}. It shows the
 * newest ones, or what a search finds.
 */
export function records(topic, partition) {
  const whole = partition === undefined;
  const at = whole ? path`/topics/${topic}` : path`/topics/${topic}/partitions/${partition}`;
  let size = pageSize;
  let found = [];
  let next = {}; // parameters of the next request
  let abort = new AbortController();
  let timer = 0;
  const from = h("input", { id: "records-from", autocomplete: "off", placeholder: whole ? "12:30" : "17 or 12:30" });
  const key = h("input", { id: "records-key", autocomplete: "off", spellcheck: "false" });
  const note = h("p", { class: "muted small", role: "status" });
  const list = h("ol", { class: "records" });
  const heads = h("div", { class: "record-heads", hidden: true }, h("span", { title: whole && "Partition and offset" }, whole ? "Position" : "Offset"),
    h("span", { class: "faint" }, "Time"), h("span", { class: "key-head" }, "Record key"), h("span", null, "Value"));
  const show = keyed(list, (r) => ({ element: record(r, whole, at, link("Story", "story", topic, partition ?? r.partition, r.offset)) }));
  const more = h("button", { type: "button", hidden: true, onclick: () => (searching() ? run() : restart(2 * size)) });
  const searching = () => from.value.trim() !== "" || key.value !== "";

  async function run() {
    const { signal } = abort;
    clearTimeout(timer);
    try {
      // JSON.parse would round large numbers in values, so they come in base64.
      const page = await get(`${at}/records${query({ values: "base64", maxBytes: 1 << 20, limit: searching() ? pageSize : 10_000, key: key.value, ...next })}`, signal);
      const end = whole ? page.endOfTopic : page.nextOffset === page.highWatermark;
      found.push(...page.records);
      next = whole ? { cursor: page.cursor } : { offset: page.nextOffset };
      if (searching()) {
        setText(note, end ? `${counted(found.length, "record")} up to the end.` : page.records.length === 0 ? "Nothing so far." : "");
      } else {
        found = found.sort((a, b) => b.timestamp.localeCompare(a.timestamp) || b.offset - a.offset).slice(0, size);
        setText(note, found.length === 0 ? "There is no record yet." : "");
      }
      more.hidden = searching() ? end : found.length < size;
      setText(more, searching() ? "Go on" : "Show older ones");
      if (searching() || !inUse(list)) {
        show(found, (r) => `${r.partition} ${r.offset} ${r.timestamp}`);
        heads.hidden = found.length === 0;
      }
    } catch (error) {
      if (!signal.aborted) {
        replace(note, failure(error));
        if (!searching()) { // the place may be gone: start again
          found = [];
          next = { from: -size };
        }
      }
    }
    if (!signal.aborted && !searching()) {
      timer = setTimeout(run, 2000);
    }
  }

  function restart(newest = pageSize) {
    abort.abort();
    abort = new AbortController();
    const place = from.value.trim().replaceAll(",", "");
    next = /^\d+$/.test(place) && !whole ? { offset: place } : { from: parseTime(place) || (searching() ? "earliest" : -newest) };
    found = [];
    size = newest;
    run();
  }

  restart();
  return {
    element: h("section", { class: "panel", "aria-label": "Records" }, h("form", {
      class: "filters", role: "search", onsubmit: (event) => event.preventDefault(),
      oninput() {
        clearTimeout(timer);
        timer = setTimeout(restart, 300);
      },
    }, h("h2", null, "Records"), h("label", null, "From", from), h("label", null, "Record key", key)), h("div", { class: "record-table" }, heads, list), note, more),
    restart,
    close() {
      clearTimeout(timer);
      abort.abort();
    },
  };
}

/** Returns the line of a record. whole: it names the partition, too. at is the API path that it was read from. story is a link, or null. */
export function record(r, whole, at, story = null) {
  const data = r.valueBase64 === undefined ? null : bytesOf(r.valueBase64);
  const text = data === null ? "deleted (null)" : textOf(data);
  const key = r.key ?? (r.keyBase64 === undefined ? "" : textOf(bytesOf(r.keyBase64)) ?? r.keyBase64);
  const place = whole ? `${r.partition}:${r.offset}` : `${r.offset}`;
  const row = h("details", {
    ontoggle() {
      if (!row.open || row.children.length > 1) {
        return;
      }
      const full = text === null ? r.valueBase64 : layOut(text) ?? text;
      const batch = h("p", { class: "small muted" }, dateTime(r.timestamp));
      row.append(h("div", { class: "record-more" }, h("pre", { tabindex: "0" }, full),
        r.headers.length > 0 && h("p", { class: "small" }, r.headers.map((x) => `${x.name}: ${x.value}`).join(" · ")), batch, copy(text ?? r.valueBase64, "Copy the value")));
      get(`${whole ? `${at}/partitions/${r.partition}` : at}/batches${query({ offset: r.offset, limit: 1 })}`).then(({ items: [b] }) => {
        batch.append(` · ${counted(b.count, "record")} in its batch, ${bytes(b.bytes)} · `, ...(b.pid === null ? ["no producer"]
          : [link(`producer ${b.pid}`, "producers", b.pid), `, epoch ${count(b.epoch)}, sequence ${range(b.baseSeq, b.baseSeq + b.count - 1)}`]));
      }, () => {}); // trimmed meanwhile
    },
  }, h("summary", null, h("span", { class: "record-place" }, place), h("span", { class: "faint" }, clock(r.timestamp)),
    h("span", { class: "record-key" }, key), h("span", { class: "record-value" }, (text ?? `${bytes(data.length)} of binary data`).slice(0, 300))));
  return h("li", null, row, story);
}
