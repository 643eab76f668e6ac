// The server's metrics as text. A link to /metrics cannot send the page's token, so with a token it leads here.

import { Problem, send } from "./api.js";
import { h, setText } from "./dom.js";
import { view } from "./view.js";

/**
 * Returns the view. It loads rarely, so that the text stays still while somebody reads it.
 * @returns {ReturnType<typeof view>}
 */
export function metrics() {
  const text = h("pre", { id: "metrics-text", class: "small", tabindex: "0" });
  const seconds = 60;

  return view({
    title: "Metrics", seconds,
    async load(/** @type {AbortSignal} */ signal) {
      const response = await send("GET", "/metrics", undefined, signal);
      if (!response.ok) {
        throw new Problem({ detail: "The metrics could not be loaded" });
      }
      setText(text, response.text);
    },
  }, h("section", { class: "panel" }, h("p", { class: "muted" }, "This is the response to ", h("code", null, "GET /metrics"), `, loaded every ${seconds} seconds.`), text));
}
