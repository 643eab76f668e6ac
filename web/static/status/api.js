// Requests to the server.

import { ConnectionError, fetchText } from "./silence.js";
import { storedText } from "./storage.js";

/** The path of the server without the last slash: "", or "/log" behind a proxy. */
export const root = new URL("..", import.meta.url).pathname.slice(0, -1);

/**
 * The URL of the server without the last slash. Requests need it, because a path alone would inherit a user name and a
 * password from the page's address, and fetch refuses a URL that has them.
 */
export const serverURL = new URL(import.meta.url).origin + root;

const storedToken = storedText("sessionStorage", "oncelog.token");

/** Sets the token. It is kept until the tab is closed. */
export function useToken(text) {
  storedToken.set(text);
}

/** Returns the token, or "". */
export function token() {
  return storedToken.get();
}

/** Returns the headers of every request. They must be ASCII, whatever was pasted as the token. */
export function credentials() {
  return token() === "" ? {} : { Authorization: `Bearer ${encodeURI(token())}` };
}

/** A problem (RFC 9457). Without an answer, its code is "". */
export class Problem extends Error {
  constructor(body) {
    super(body.detail || body.title);
    this.name = "Problem";
    this.code = body.code ?? "";
    /** @type {string} */
    this.reason = body.reason ?? "";
    /** @type {{pointer: string, detail: string}[]} */
    this.errors = body.errors ?? [];
  }
}

/** Returns a path with escaped values: path`/topics/${name}`. */
export function path(strings, ...values) {
  return strings.reduce((p, s, i) => p + encodeURIComponent(values[i - 1]) + s);
}

/** Returns a query string without empty parameters: {limit: 5, topic: ""} gives "?limit=5". An array repeats its parameter. */
export function query(params) {
  const pairs = Object.entries(params).flatMap(([name, values]) => [values].flat().map((v) => [name, v]));
  return `?${new URLSearchParams(pairs.filter(([, v]) => v !== "" && v !== undefined))}`;
}

/** Sends a request, with JSON if there is a body, and with further header fields. Returns {ok, headers, text} for every status. */
export async function send(method, url, body, signal, fields = {}) {
  const headers = { ...credentials(), ...fields, ...(body === undefined ? {} : { "Content-Type": "application/json" }) };
  try {
    return await fetchText(serverURL + url, { method, body, headers, signal, cache: "no-store" });
  } catch (error) {
    signal?.throwIfAborted();
    throw error instanceof ConnectionError ? noAnswer() : error;
  }
}

const noAnswer = () => new Problem({ detail: "The server is not responding" });

/** Sends a request and returns the JSON of the answer. Throws a Problem. */
export async function call(method, url, body, signal) {
  return jsonOf(method, await send(method, url, body && JSON.stringify(body), signal));
}

/**
 * Reads a page of records, and returns it with its cursor and, for a search, the number of searched records. A
 * partition's read has both only in headers.
 * @param {string} url
 * @param {AbortSignal} signal
 * @returns {Promise<any>}
 */
export async function getRecords(url, signal) {
  const response = await send("GET", url, undefined, signal);
  const searched = response.headers.get("Searched-Records");
  return { cursor: response.headers.get("Next-Cursor") ?? undefined, searched: searched === null ? undefined : Number(searched), ...jsonOf("GET", response) };
}

/**
 * @param {string} method
 * @param {{ok: boolean, text: string}} response
 * @returns {any}
 */
function jsonOf(method, { ok, text }) {
  let answer;
  try {
    answer = ok && text === "" && method !== "GET" ? {} : JSON.parse(text);
  } catch {
    throw noAnswer(); // a proxy has answered, or has cut the answer short
  }
  if (!ok) {
    throw new Problem(answer);
  }
  return answer;
}

/** Sends a GET request and returns the JSON of the answer. */
export function get(url, signal) {
  return call("GET", url, undefined, signal);
}

/** Waits for a list. It gives null if the storage engine does not support it. */
export function ifSupported(list) {
  return list.catch((error) => {
    if (error.code === "unsupported") {
      return null;
    }
    throw error;
  });
}
