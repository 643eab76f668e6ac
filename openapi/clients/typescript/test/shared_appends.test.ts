// Concurrent appends share requests, and each still means what it would mean alone.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client, type ClientOptions, type OncelogError } from "oncelog";
import { all, gate, harness, ownServer, quiet, startProxy, stoppable, until, upTo } from "./harness.js";

const { server, topic, values, client, request } = harness();

type Fate = (send: () => Promise<Response>) => Promise<Response>;
const pass: Fate = (send) => send();

/** Starts a proxy that notes the appends. A test can replace the fates of the requests. */
async function watchRequests(t: TestContext, target = server.url) {
  const line = { shared: [] as string[][], alone: [] as [string, string | null][], onShared: pass, onProbe: pass, onAlone: pass };
  const url = await startProxy(t, target, ({ path, headers, body }, send) => {
    if (path.endsWith("/batches")) {
      line.alone.push([String(headers.get("Idempotency-Key")).slice(1, -1), headers.get("Authorization")]);
      return line.onAlone(send);
    }
    if (path !== "/appends") return send();

    const keys = JSON.parse(body).appends.map((item: { idempotencyKey: string }) => item.idempotencyKey);
    if (keys.length === 0) return line.onProbe(send);
    line.shared.push(keys);
    return line.onShared(send);
  });
  return Object.assign(line, { url });
}

/** Returns a client that has found the route, and knows the topic. */
async function sharingClient(t: TestContext, name: string, options: ClientOptions = {}, url = server.url) {
  const line = await watchRequests(t, url);
  const log = new Client(line.url, { ...quiet, ...options });
  await log.createTopic(name);
  await log.createTopic(`${name}-warm-up`);
  await until(async () => {
    await Promise.all(upTo(2).map((n) => log.append(`${name}-warm-up`, n)));
    return line.shared.length > 0;
  });

  line.shared.length = line.alone.length = 0;
  const append = (key: string, value: unknown = key) => log.append(name, value, { idempotencyKey: key });
  return { line, log, append };
}

const errorOf = (call: Promise<unknown>) => call.then(() => assert.fail("the call has succeeded"), (error: OncelogError) => error);

test("a lone caller uses only the route of its partition", async (t) => {
  const line = await watchRequests(t);
  const probe = t.mock.fn(pass);
  line.onProbe = probe;
  const [name, log] = [await topic("lone"), new Client(line.url)];

  for (const n of upTo(5)) await log.append(name, n);

  assert.deepEqual([line.alone.length, line.shared.length, probe.mock.callCount()], [5, 0, 0]);
});

test("keys mean the same on both routes", async (t) => {
  const { line, append } = await sharingClient(t, "keys");
  const keys = ["plain", '"quoted"', " spaces ", "back\\slash", "clé", "\ufeffmark", "line\u2028separator"];

  const acks = await Promise.all(keys.map((key) => append(key)));

  assert.deepEqual(line.shared, [keys]);
  const stored = await values("keys");
  for (const [i, key] of keys.entries()) {
    assert.equal(stored[acks[i]?.offset ?? -1], key);
    assert.deepEqual(await append(key), { ...acks[i], duplicate: true });
  }
});

test("a burst takes few requests", async (t) => {
  const { line, append } = await sharingClient(t, "burst");

  await Promise.all(upTo(600).map((n) => append(`${n}`)));

  assert.deepEqual(line.shared.map((keys) => keys.length).sort(), [256, 256, 88]);
  assert.equal((await values("burst")).length, 600);
});

test("a refusal fails only its own append, and does not stop the sharing", async (t) => {
  const { line, append } = await sharingClient(t, "refusal");
  await append("b", "first");

  const [a, b, c] = await Promise.all([append("a"), errorOf(append("b")), append("c")]);
  await Promise.all([append("d"), append("e")]);

  const stored = await values("refusal");
  assert.deepEqual([stored[a.offset ?? -1], b.code, b.outcome, stored[c.offset ?? -1]], ["a", "key-reused", "not-applied", "c"]);
  assert.deepEqual(line.shared, [["a", "b", "c"], ["d", "e"]]);
  assert.deepEqual(line.alone.map(([key]) => key), ["b", "b"]);
});

test("a retry whose original is in another partition makes no duplicates of its neighbours", async (t) => {
  const { line, log } = await sharingClient(t, "moved");
  const name = await topic("moved-original", [], { partitions: 2 });
  await client().append(name, "b", { idempotencyKey: "b", partition: 1 });

  const acks = await Promise.all(["a", "b", "c"].map((key) => log.append(name, key, { idempotencyKey: key, partition: 0 })));

  assert.deepEqual(acks.map(({ partition, duplicate }) => [partition, duplicate]), [[0, false], [1, true], [0, false]]);
  assert.deepEqual([line.shared, line.alone], [[["a", "b", "c"]], []]);
});

test("the server routes by the current partition count, unless the program has chosen the partition", async (t) => {
  const { line, log } = await sharingClient(t, "grown");
  await log.append("grown", "first");
  await request("PATCH", "/topics/grown", '{"partitions":8}');
  const expected = await Promise.all(upTo(8).map(async (n) => (await client().send("grown", n, { key: `${n}` })).partition));

  const acks = await Promise.all(upTo(8).flatMap((n) => [log.append("grown", n, { key: `${n}` }), log.append("grown", n, { key: `${n}`, partition: 0 })]));

  assert.deepEqual(acks.map(({ partition, duplicate }) => [partition, duplicate]), expected.flatMap((partition) => [[partition, false], [0, false]]));
  assert.deepEqual(line.shared.map((keys) => keys.length), [8, 8]);
});

test("a short outage fails no append of a burst, and makes no duplicate", async (t) => {
  const { line, append } = await sharingClient(t, "outage");
  const problem = { code: "not-ready", outcome: "not-applied", retryable: true };
  line.onShared = async () => Response.json(problem, { status: 503, headers: { "Retry-After": "1" } });

  const acks = await Promise.all(upTo(600).map((n) => append(`${n}`)));

  assert.deepEqual([acks.filter(({ duplicate }) => duplicate), (await values("outage")).length], [[], 600]);
});

test("a request carries the asynchronous context of its first append", async (t) => {
  const { line, append } = await sharingClient(t, "traced");
  const trace = new AsyncLocalStorage<string>();
  const traces: unknown[] = [];
  const noteTrace = (message: unknown) => {
    const { origin, method } = Object(message).request;
    if (origin === line.url && method === "POST") traces.push(trace.getStore());
  };
  subscribe("undici:request:create", noteTrace);
  t.after(() => unsubscribe("undici:request:create", noteTrace));

  await Promise.all(upTo(8).map(async (caller) => {
    for (const n of upTo(20)) {
      await trace.run(`${caller}-${n}`, append, `${caller}-${n}`);
      for (const _ of upTo(caller % 3)) await nextTurn();
    }
  }));
  await Promise.all(upTo(300).map((n) => trace.run(`${n}`, append, `${n}`)));

  const firstKeys = [...line.shared, ...line.alone].map(([key]) => key);
  assert.deepEqual(traces.sort(), firstKeys.sort());
});

test("the shared appends of a replaced producer are fenced", async (t) => {
  const { line, log, append } = await sharingClient(t, "fenced", { producer: "replaced" });
  await log.place("fenced");
  await new Client(server.url, { producer: "replaced" }).place("fenced");

  const errors = await Promise.all([errorOf(append("a")), errorOf(append("b"))]);

  assert.deepEqual(errors.map(({ code }) => code), ["producer-fenced", "producer-fenced"]);
  assert.deepEqual([line.shared, await values("fenced")], [[["a", "b"]], []]);
});

test("a lost response stores nothing twice", async (t) => {
  const { line, append } = await sharingClient(t, "lost");
  line.onShared = (send) => send().then(() => Promise.reject(new TypeError("reset")));

  const acks = await Promise.all([append("a"), append("b")]);

  assert.deepEqual(acks.map(({ duplicate }) => duplicate), [true, true]);
  assert.deepEqual((await values("lost")).sort(), ["a", "b"]);
});

test("the outcome is unknown if the shared request may have stored an append that then fails alone", async (t) => {
  const { line, append } = await sharingClient(t, "unknown");
  line.onShared = (send) => send().then(() => new Response("no", { status: 403 }));
  line.onAlone = async () => Response.json({ code: "forbidden", outcome: "not-applied", retryable: false }, { status: 403 });

  const errors = await Promise.all([errorOf(append("a")), errorOf(append("b"))]);

  assert.deepEqual(errors.map(({ code, outcome }) => `${code} ${outcome}`), ["forbidden unknown", "forbidden unknown"]);
});

test("no retry comes before Retry-After or after the deadline", async (t) => {
  const { line, append } = await sharingClient(t, "retry-after");
  const problem = { code: "rate-limited", outcome: "not-applied", retryable: true };
  line.onShared = async () => Response.json(problem, { status: 429, headers: { "Retry-After": "3600" } });

  const errors = await Promise.all([errorOf(append("a")), errorOf(append("b"))]);

  assert.deepEqual(errors.map(({ code }) => code), ["rate-limited", "rate-limited"]);
  assert.deepEqual(line.alone, []);
});

test("a stalled request delays only its own appends", async (t) => {
  const { line, append } = await sharingClient(t, "stalled");
  const released = gate();
  line.onShared = (send) => released.then(send);
  const stalled = Promise.all([append("a"), append("b")]);
  await until(() => line.shared.length > 0);
  line.onShared = pass;

  await Promise.all([append("c"), append("d")]);

  assert.deepEqual((await values("stalled")).sort(), ["c", "d"]);
  released.open();
  await stalled;
});

test("a worker waits for the shared appends that its handler has not awaited", async (t) => {
  const { line, log, append } = await sharingClient(t, "results");
  const [input, released, options] = [await topic("input", [1]), gate(), stoppable()];
  line.onShared = (send) => released.then(send);
  let hasEnded = false;

  const worker = log.work(input, "worker", () => void Promise.all([append("a"), append("b")]), options).then(() => {
    hasEnded = true;
  });
  await until(() => line.shared.length > 0);
  options.stop();
  await values(input);

  assert.equal(hasEnded, false);
  assert.doesNotMatch(await (await fetch(`${server.url}/topics/input/consumers/worker`)).text(), /"lag":0/);
  released.open();
  await worker;
  assert.equal((await values("results")).length, 2);
});

test("behind a proxy that blocks the route, appends go alone, and at most 256 at once", async (t) => {
  const line = await watchRequests(t);
  const [name, log, released] = [await topic("blocked"), new Client(line.url), gate()];
  line.onProbe = async () => new Response("blocked", { status: 403 });
  await log.append(name, "first");
  line.alone.length = 0;
  line.onAlone = (send) => released.then(send);

  const appends = Promise.all(upTo(300).map((n) => log.append(name, n)));
  await until(() => line.alone.length >= 256);

  assert.equal(line.alone.length, 256);
  released.open();
  await appends;
  assert.deepEqual([line.shared, (await values(name)).length], [[], 301]);
});

test("a fixed token shares, and a token function gives each append the token of its own caller", async (t) => {
  const { url, prepared: tokens } = await ownServer(t, [], (own) => [own.token("admin"), own.token("produce")]);
  const { line, log: admin } = await sharingClient(t, "tokens", { token: tokens[0] }, url);
  const caller = new AsyncLocalStorage<number>();
  const log = new Client(line.url, { token: () => tokens[(caller.getStore() ?? 0) % 2] });

  await Promise.all(upTo(40).map((n) => caller.run(n, () => log.append("tokens", n, { idempotencyKey: `${n}` }))));

  assert.deepEqual(new Map(line.alone), new Map(upTo(40).map((n) => [`${n}`, `Bearer ${tokens[n % 2]}`])));
  assert.equal((await all(admin.readTopic("tokens"))).length, 40);
});

test("a replaced global fetch gets each append from its own caller", async (t) => {
  const { line, append } = await sharingClient(t, "replaced-fetch");
  const [caller, original] = [new AsyncLocalStorage<string>(), fetch];
  globalThis.fetch = (url, init) => original(url, { ...init, headers: { ...init?.headers, Authorization: `Basic ${caller.getStore()}` } });
  t.after(() => Object.assign(globalThis, { fetch: original }));

  await Promise.all(upTo(40).map((n) => caller.run(`${n}`, append, `${n}`)));

  assert.deepEqual(new Map(line.alone), new Map(upTo(40).map((n) => [`${n}`, `Basic ${n}`])));
});

test("an edge function that imitates a process does not share", async (t) => {
  const line = await watchRequests(t);
  const name = await topic("edge");
  Object.assign(globalThis, { EdgeRuntime: "edge-runtime" });
  t.after(() => Reflect.deleteProperty(globalThis, "EdgeRuntime"));
  const log = new Client(line.url);

  for (const _ of upTo(3)) await Promise.all(upTo(20).map((n) => log.append(name, n)));

  assert.equal(line.alone.length, 60);
});

test("in an edge function, the writes that earlier invocations have abandoned hold up no others", { timeout: 60_000 }, async (t) => {
  Object.assign(globalThis, { EdgeRuntime: "edge-runtime" });
  t.after(() => Reflect.deleteProperty(globalThis, "EdgeRuntime"));
  let abandoned = 0;
  const abandoning: typeof fetch = (url, init) => {
    if (!String(init?.body).includes("abandoned")) return fetch(url, init);
    abandoned++;
    return new Promise(() => {});
  };
  const [name, log, padding] = [await topic("kept"), new Client(server.url, { fetch: abandoning }), "x".repeat(4_000)];
  await log.append(name, "first");

  t.mock.timers.enable({ apis: ["setTimeout"] }); // the timers of an invocation end with it
  for (const _ of upTo(300)) void log.append(name, `abandoned ${padding}`);
  await nextTurn();
  t.mock.timers.reset();

  assert.equal(abandoned, 300);
  assert.equal((await log.append(name, padding)).offset, 1);
});

test("a write is repeated with its key if a growth has overtaken it", async (t) => {
  const { line, log, append } = await sharingClient(t, "overtaken");
  const notReady = { code: "not-ready", detail: "partitions were added", outcome: "not-applied", retryable: true };
  const errors = upTo(2).map((n) => ({ pointer: `/appends/${n}`, detail: "not-ready: partitions were added" }));
  line.onShared = async () => Response.json({ ...notReady, errors }, { status: 503 });
  line.onAlone = async (send) => (line.alone.length === 1 ? Response.json(notReady, { status: 503 }) : send());

  await log.append("overtaken", "lone");
  await Promise.all([append("a"), append("b")]);

  const [first, ...repeats] = line.alone.map(([key]) => key);
  assert.deepEqual([line.shared, repeats.sort()], [[["a", "b"]], [first, "a", "b"].sort()]);
  assert.deepEqual((await values("overtaken")).sort(), ["a", "b", "lone"]);
});
