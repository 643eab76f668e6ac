import assert from "node:assert/strict";
import { test } from "node:test";
import { follow } from "../static/status/feed.js";

const sample = "id: a-1\ndata: {}\n\n";
const status = "event: status\ndata: {}\n\n";

/** @returns {Promise<void>} */
const settle = () => new Promise((resolve) => setImmediate(resolve));

/**
 * Starts the feed with a fake clock and a server whose responses the test writes.
 * @param {import("node:test").TestContext} t
 * @param {boolean} hidden
 */
function startFeed(t, hidden) {
  let now = 0;
  const timers = new Set();
  t.mock.method(globalThis, "setTimeout", (run, ms) => {
    const timer = { run, due: now + ms };
    timers.add(timer);
    return timer;
  });
  t.mock.method(globalThis, "clearTimeout", (timer) => timers.delete(timer));
  globalThis.document = Object.assign(new EventTarget(), { hidden });
  const requests = [];
  t.mock.method(globalThis, "fetch", async (_, { headers, signal }) => new Response(new ReadableStream({
    start(body) {
      signal.addEventListener("abort", () => body.error(signal.reason));
      requests.push({ headers, signal, body });
    },
  })));
  const states = [];
  follow((kind, value) => kind === "state" && states.at(-1) !== value && states.push(value));
  return {
    requests,
    states,
    /** @param {string} text */
    async send(text) {
      requests.at(-1).body.enqueue(new TextEncoder().encode(text));
      await settle();
    },
    /** @param {number} seconds */
    async wait(seconds) {
      for (let i = 0; i < seconds; i++) {
        now += 1000;
        for (const timer of [...timers].filter(({ due }) => due <= now)) {
          timers.delete(timer);
          timer.run();
        }
        await settle();
      }
    },
  };
}

test("a slow stream stays live on one connection", async (t) => {
  const feed = startFeed(t, false);
  await feed.send(sample + status);
  for (const character of sample) {
    await feed.wait(10);
    await feed.send(character);
  }
  assert.deepEqual(feed.states, ["live"]);
  assert.equal(feed.requests.length, 1);
});

test("after silence, a repeated status does not make the feed live", async (t) => {
  const feed = startFeed(t, false);
  await feed.send(sample + status);
  await feed.wait(20);
  await feed.send(status);
  assert.deepEqual(feed.states, ["live", "broken"]);
  await feed.send(sample);
  assert.deepEqual(feed.states, ["live", "broken", "live"]);
});

test("a hidden tab disconnects between polls, and streams again as soon as it is shown", async (t) => {
  const feed = startFeed(t, true);
  await feed.send(sample + status);
  await feed.wait(10);
  assert.equal(feed.requests[1].headers["Last-Event-ID"], "a-1");
  await feed.send(sample + status);
  document.hidden = false;
  document.dispatchEvent(new Event("visibilitychange"));
  await settle();
  await feed.send(sample + status);
  assert.deepEqual(feed.requests.map(({ signal }) => signal.aborted), [true, true, false]);
  assert.deepEqual(feed.states, ["live"]);
});

test("the feed ends after a 401, and tells an expired JWT from other tokens", async (t) => {
  globalThis.document = Object.assign(new EventTarget(), { hidden: false });
  const stateByBody = { '{"retryable":true}': "expired", '{"retryable":false}': "unauthenticated" };
  for (const [body, expected] of Object.entries(stateByBody)) {
    t.mock.method(globalThis, "fetch", async () => new Response(body, { status: 401 }));
    const states = [];
    await follow((_, state) => states.push(state));
    assert.deepEqual(states, [expected]);
  }
});

test("a token that may not follow the server polls the findings, until it may not see those either", async (t) => {
  globalThis.document = Object.assign(new EventTarget(), { hidden: false });
  t.mock.method(globalThis, "setTimeout", (run, ms) => ms < 10_000 && setImmediate(run));
  t.mock.method(globalThis, "clearTimeout", () => {});
  const refusal = (status) => new Response('{"retryable":false}', { status });
  const responses = [refusal(403), Response.json({ findings: [], complete: true }), refusal(403)];
  const fetched = t.mock.method(globalThis, "fetch", async () => responses.shift() ?? refusal(401));

  const states = [];
  await follow((kind, state) => kind === "state" && states.push(state));
  assert.deepEqual(states, ["live", "forbidden"]);
  assert.deepEqual(fetched.mock.calls.map((call) => call.arguments[0].split("/").at(-1)), ["events", "findings", "findings"]);
});

test("the feed ends after a proxy's refusal, and does not blame the token", async (t) => {
  globalThis.document = Object.assign(new EventTarget(), { hidden: false });
  for (const status of [401, 403]) {
    for (const body of ["", "<h1>Sign in</h1>", "null", '{"code":"unauthenticated"}']) {
      t.mock.method(globalThis, "fetch", async () => new Response(body, { status }));
      const states = [];
      await follow((_, state) => states.push(state));
      assert.deepEqual(states, ["proxy-refused"], `${status} with the body ${body}`);
    }
  }
});

test("an error in the page's own code does not count as an outage", async (t) => {
  globalThis.document = Object.assign(new EventTarget(), { hidden: false });
  t.mock.method(console, "error", () => {});
  t.mock.method(globalThis, "setTimeout", (run, ms) => ms < 10_000 && setImmediate(run));
  const responses = [new Response(sample), new Response("data: <html>\n\n"), null, new Response('{"retryable":false}', { status: 401 })];
  t.mock.method(globalThis, "fetch", async () => responses.shift() ?? Promise.reject(new TypeError("Failed to fetch")));
  t.mock.method(globalThis, "clearTimeout", () => {});

  const states = [];
  await follow((kind, state) => {
    if (kind !== "state") {
      throw new TypeError("undefined is not a function");
    }
    states.push(state);
  });
  assert.deepEqual(states, ["failed", "broken", "broken", "unauthenticated"]);
});
