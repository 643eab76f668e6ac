// Requests that fail when the server falls silent. A frozen server, or a network that drops packets, closes no
// connection, so a plain fetch would wait forever.

import { noteResponseTime } from "./server-clock.js";

/** The failure of a connection. Every other error of a request is a fault of the page, and must not be blamed on the server. */
export class ConnectionError extends Error {}

/**
 * Waits for an operation of the network, and throws a ConnectionError if it fails.
 * @template T
 * @param {Promise<T>} operation
 * @returns {Promise<T>}
 */
function overNetwork(operation) {
  return operation.catch((cause) => {
    throw new ConnectionError("The connection has failed", { cause });
  });
}

/**
 * Sends a request and passes its response to read. The request is aborted when read returns, or when nothing has
 * arrived for limitMs. Each chunk restarts the timeout, so a large response can take its time on a slow link.
 * @template T
 * @param {string} url
 * @param {RequestInit} options
 * @param {number} limitMs
 * @param {(response: Response, chunks: AsyncIterable<string>) => Promise<T>} read
 * @returns {Promise<T>}
 */
export async function fetchWithIdleTimeout(url, options, limitMs, read) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  let timer = setTimeout(abort, limitMs);

  /** @param {Response} response */
  async function* chunks(response) {
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    while (reader !== undefined) {
      clearTimeout(timer);
      timer = setTimeout(abort, limitMs);
      const { value, done } = await overNetwork(reader.read());
      if (done) {
        return;
      }
      yield value;
    }
  }

  try {
    // Safari before 17.4 cannot combine two signals into one.
    options.signal?.addEventListener("abort", abort);
    if (options.signal?.aborted) {
      abort();
    }

    const response = await overNetwork(fetch(url, { ...options, signal: controller.signal }));
    noteResponseTime(response);
    return await read(response, chunks(response));
  } finally {
    options.signal?.removeEventListener("abort", abort);
    clearTimeout(timer);
    abort();
  }
}

const readIdleTimeoutMs = 30_000;

/**
 * Sends a request and returns the text of its response. Only a GET times out. Other requests may legitimately take
 * long, such as a resend to a slow target, and would take effect after the page had reported a failure.
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<{ok: boolean, headers: Headers, text: string}>}
 */
export async function fetchText(url, options) {
  if (options.method !== "GET") {
    const response = await overNetwork(fetch(url, options));
    return { ok: response.ok, headers: response.headers, text: await overNetwork(response.text()) };
  }
  return fetchWithIdleTimeout(url, options, readIdleTimeoutMs, async ({ ok, headers }, chunks) => {
    let text = "";
    for await (const chunk of chunks) {
      text += chunk;
    }
    return { ok, headers, text };
  });
}
