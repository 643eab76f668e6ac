// The page's feed of samples and status reports, from GET /events. That needs a token for all topics, so with any other
// the page polls GET /findings, and gets no samples.

import { credentials, serverURL } from "./api.js";
import { ConnectionError, fetchWithIdleTimeout } from "./silence.js";

/** @typedef {import("../../../openapi/clients/typescript/src/api.js").components["schemas"]["FindingList"]} FindingList */
/** @typedef {(kind: string, value: unknown, reason?: string) => void} Listener */
/** @typedef {"polled" | "broken" | "failed" | "unauthenticated" | "expired" | "forbidden" | "proxy-refused"} Outcome why a connection has ended */

const idleTimeoutMs = 15_000; // A healthy server sends a sample every second.
const pollIntervalMs = 10_000;
const findingsIntervalMs = 5000;
const maxBackoffMs = 5000;

/**
 * Follows the server. It calls the listener with "sample" or "status" and the event, and with "state" and "live",
 * "broken", "failed", "unauthenticated", "expired", "forbidden" or "proxy-refused". It returns after any of the last four,
 * which come with the server's reason.
 * "broken" means that the server is not responding, and "failed" that a script of the page has thrown an error.
 *
 * A browser opens at most six HTTP/1.1 connections to a server, so six streams would keep a seventh tab from loading.
 * A hidden tab therefore polls: it disconnects as soon as it is up to date. Every connection resumes with
 * Last-Event-ID, so the charts have no gaps. EventSource cannot be used, because it sends no Authorization header.
 * @param {Listener} listener
 * @returns {Promise<void>}
 */
export async function follow(listener) {
  let lastEventID = "";
  let failures = 0;
  let isPartial = false; // the token sees only some topics
  /** @type {string | undefined} */
  let reason;

  /** @type {(response: Response, chunks: AsyncIterable<string>) => Promise<Outcome>} */
  async function read({ ok, status }, chunks) {
    if (status === 401 || status === 403) {
      const problem = await readProblem(chunks);
      reason = problem.detail;
      return outcomeOfRefusal(status, problem.retryable);
    }
    if (!ok) {
      return "broken";
    }
    if (isPartial) {
      listener("status", partialStatus(/** @type {FindingList} */ (parseEventData(await readText(chunks)))));
      failures = 0;
      listener("state", "live");
      return "polled";
    }

    const received = new Set();
    for await (const { id, event = "sample", data } of parseEvents(chunks)) {
      lastEventID = id ?? lastEventID;
      listener(event, parseEventData(data));
      received.add(event);
      // A server whose checks hang still repeats its last status on each connection. Only a new sample shows that
      // the status is current.
      if (received.has("sample") && received.has("status")) {
        failures = 0;
        listener("state", "live");
        if (document.hidden) {
          return "polled";
        }
      }
    }
    return "broken";
  }

  for (;;) {
    const headers = /** @type {Record<string, string>} */ (credentials());
    if (lastEventID !== "") {
      headers["Last-Event-ID"] = lastEventID;
    }
    const url = `${serverURL}/${isPartial ? "findings" : "events"}`;
    const outcome = await fetchWithIdleTimeout(url, { headers, cache: "no-store" }, idleTimeoutMs, read).catch(outcomeOfError);
    if (outcome === "forbidden" && !isPartial) {
      isPartial = true;
      continue;
    }
    if (outcome !== "polled") {
      listener("state", outcome, reason);
    }
    if (isRefusal(outcome)) {
      return;
    }
    const visiblePauseMs = isPartial && outcome === "polled" ? findingsIntervalMs : Math.min(1000 * failures++, maxBackoffMs);
    await pause(document.hidden ? pollIntervalMs : visiblePauseMs);
  }
}

/**
 * Returns a status like that of GET /events, for the findings about some topics.
 * @param {FindingList} list
 * @returns {object}
 */
function partialStatus({ findings, complete }) {
  return {
    isPartial: true, findings, level: findings.find((f) => f.level !== "over")?.level ?? "ok",
    sentence: complete ? "Nothing in your topics needs attention." : "The server could not check all consumers.",
    advice: "This token sees only some topics, so the page does not show the state of the whole server.",
  };
}

/**
 * @param {unknown} error
 * @returns {Outcome}
 */
function outcomeOfError(error) {
  if (error instanceof ConnectionError) {
    return "broken";
  }
  console.error(error);
  return "failed";
}

/**
 * @param {string} data
 * @returns {unknown}
 */
function parseEventData(data) {
  try {
    return JSON.parse(data);
  } catch (cause) {
    throw new ConnectionError("An event is not from an oncelog server", { cause });
  }
}

/**
 * Tells whether a state of the feed means that the user must sign in, with another token or at a proxy.
 * @param {string} state
 * @returns {boolean}
 */
export const isRefusal = (state) => ["unauthenticated", "expired", "forbidden", "proxy-refused"].includes(state);

/**
 * Judges a 401 or 403. Each of the server's own errors says whether it is retryable, so any other body is from a proxy.
 * A 401 is retryable only if the token is a JWT that has expired. The page cannot renew its token, so it asks for a new
 * one instead of retrying.
 * @param {number} status
 * @param {unknown} retryable
 * @returns {Outcome}
 */
function outcomeOfRefusal(status, retryable) {
  if (typeof retryable !== "boolean") {
    return "proxy-refused";
  }
  if (status === 403) {
    return "forbidden";
  }
  return retryable ? "expired" : "unauthenticated";
}

/**
 * @param {AsyncIterable<string>} chunks
 * @returns {Promise<{retryable?: unknown, detail?: string}>} empty if the body is not JSON
 */
async function readProblem(chunks) {
  const body = await readText(chunks);
  try {
    return JSON.parse(body) ?? {};
  } catch {
    return {};
  }
}

/**
 * @param {AsyncIterable<string>} chunks
 * @returns {Promise<string>}
 */
async function readText(chunks) {
  let text = "";
  for await (const chunk of chunks) {
    text += chunk;
  }
  return text;
}

/**
 * Waits for the given time, or until the tab is shown or hidden.
 * @param {number} ms
 * @returns {Promise<void>}
 */
function pause(ms) {
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", finish);
      resolve();
    };
    const timer = setTimeout(finish, ms);
    document.addEventListener("visibilitychange", finish);
  });
}

/**
 * Parses an event stream, and yields the fields of each event.
 * @param {AsyncIterable<string>} chunks
 * @returns {AsyncGenerator<{id?: string, event?: string, data: string}>}
 */
async function* parseEvents(chunks) {
  let incomplete = "";
  for await (const chunk of chunks) {
    const blocks = (incomplete + chunk).split("\n\n");
    incomplete = blocks.pop() ?? "";
    for (const block of blocks) {
      const fields = Object.fromEntries(block.split("\n").map((line) => line.split(/: (.*)/s, 2)));
      if (fields.data !== undefined) {
        yield fields;
      }
    }
  }
}

/**
 * Returns a function that schedules draw, once for a burst of events such as the history at the start. A hidden tab
 * gets no animation frames but must keep its title current, so it uses a timer.
 * @param {() => void} draw
 * @returns {() => void}
 */
export function drawScheduler(draw) {
  let frame = 0;
  let timer = 0;
  return () => {
    cancelAnimationFrame(frame);
    clearTimeout(timer);
    if (document.hidden) {
      timer = window.setTimeout(draw);
    } else {
      frame = requestAnimationFrame(draw);
    }
  };
}
