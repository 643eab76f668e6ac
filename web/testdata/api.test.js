import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { get, Problem } from "../static/status/api.js";

test("only a failed connection is reported as a server that is not responding", async (t) => {
  t.mock.method(globalThis, "fetch", () => Promise.reject(new TypeError("Failed to fetch")));
  await assert.rejects(get("/topics"), (error) => error instanceof Problem && /not responding/.test(error.message));

  t.mock.method(globalThis, "fetch", async () => new Response("{}"));
  t.mock.method(ReadableStream.prototype, "pipeThrough", () => {
    throw new TypeError("pipeThrough is not a function");
  });
  await assert.rejects(get("/topics"), TypeError);
});

test("the caller's signal aborts a request, and keeps no listener", async (t) => {
  t.mock.method(globalThis, "fetch", (_, { signal }) => new Promise((_resolve, reject) => {
    signal.throwIfAborted();
    signal.addEventListener("abort", () => reject(signal.reason));
  }));
  await assert.rejects(get("/topics", AbortSignal.abort()), { name: "AbortError" });

  const controller = new AbortController();
  const request = get("/topics", controller.signal);
  controller.abort();
  await assert.rejects(request, { name: "AbortError" });
  assert.equal(getEventListeners(controller.signal, "abort").length, 0);
});

test("a problem keeps its reason and its errors", async (t) => {
  const body = { code: "malformed-request", detail: "no", reason: "unknown-name", errors: [{ pointer: "/where", detail: "no" }] };
  t.mock.method(globalThis, "fetch", async () => Response.json(body, { status: 400 }));
  await assert.rejects(get("/topics"), { reason: body.reason, errors: body.errors });
});
