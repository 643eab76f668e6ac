// What a replaced producer can still write, and which writes `flush` and `close` cover.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type ClientOptions } from "oncelog";
import { asGateway, harness, quiet, upTo } from "./harness.js";

const { server, client, topic, values } = harness();
const named = (producer: string, options: ClientOptions = {}) => new Client(server.url, { ...quiet, producer, ...options });
const transact = (log: Client, name: string, value: unknown) => log.transaction((tx) => tx.send(name, value));
const fenced = { code: "producer-fenced" };

test("a replaced producer cannot send, append or transact", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const name = await topic("replaced");
  const old = named(name);
  const writes: Record<string, (value: string) => Promise<unknown>> = {
    send: (value) => old.send(name, value),
    append: (value) => old.append(name, value),
    "keyed append": (value) => old.append(name, value, { idempotencyKey: value }),
    transaction: (value) => transact(old, name, value),
  };
  for (const [kind, write] of Object.entries(writes)) await write(kind);

  await named(name).place(name);

  for (const [kind, write] of Object.entries(writes)) await assert.rejects(write("too late"), fenced, `${kind} was not fenced`);
  assert.deepEqual([await values(name), warn.mock.callCount()], [Object.keys(writes), 1]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /has stopped.*producer-fenced/);
});

test("an append with a pooled id is fenced", async () => {
  const name = await topic("pooled");
  const old = named(name, { fetch: asGateway });
  await old.place(name);

  await named(name).place(name);

  await assert.rejects(old.append(name, "too late"), fenced);
});

test("the first transactions claim the name once", async (t) => {
  const name = await topic("claimed");
  const counted = t.mock.fn(fetch);
  const [old, successor] = [named(name), named(name, { fetch: counted })];
  await transact(old, name, "old");

  await Promise.all([...upTo(4).map((n) => transact(successor, name, n)), successor.send(name, "new")]);

  assert.equal(counted.mock.calls.filter((call) => call.arguments[1]?.method === "PUT").length, 1);
  await assert.rejects(transact(old, name, "too late"), { ...fenced, outcome: "not-applied" });
});

test("a transaction is not applied if its claim gets no response", async () => {
  const name = await topic("unclaimed");
  let claims = 0;
  const loseFirstClaim: typeof fetch = (to, init) => (init?.method === "PUT" && claims++ === 0 ? Promise.reject(new Error("reset")) : fetch(to, init));
  const log = named(name, { giveUpAfter: 0, fetch: loseFirstClaim });

  await assert.rejects(transact(log, name, "first"), { message: /: reset \(unreachable\)$/, outcome: "not-applied" });
  await transact(log, name, "second");

  assert.deepEqual(await values(name), ["second"]);
});

test("transactions go on with one warning if the claim is refused", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const name = await topic("refused");
  const counted = t.mock.fn(fetch);
  const log = named("not a valid name", { fetch: counted });

  await transact(log, name, 1);
  await transact(log, name, 2);

  assert.deepEqual([await values(name), warn.mock.callCount()], [[1, 2], 1]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /claim was refused/);
  assert.equal(counted.mock.calls.filter((call) => call.arguments[1]?.method === "PUT").length, 1);
});

test("in a browser, one failed request does not switch the fence off", async (t) => {
  Object.assign(globalThis, { origin: "https://shop.example" });
  t.after(() => Reflect.deleteProperty(globalThis, "origin"));
  const name = await topic("flaky");
  let probes = 0;
  const loseFirstProbe: typeof fetch = (to, init) =>
    new Headers(init?.headers).has("Producer-Fence") && probes++ === 0 ? Promise.reject(new Error("reset")) : fetch(to, init);
  const old = named(name, { fetch: loseFirstProbe });
  await transact(old, name, "first");

  await named(name).place(name);

  await assert.rejects(transact(old, name, "too late"), fenced);
});

test("transform, appendEach and closeTopic neither claim the name nor are fenced", async () => {
  const source = await topic("shared", [1]);
  await client().closeTopic(source);
  const [replaced, holder] = [named(source), named(source)];
  await replaced.place(source);
  await holder.place(source);

  for (const [kind, log] of Object.entries({ replaced, new: named(source) })) {
    const name = await topic(`shared-${kind}`);
    await log.transform(source, kind, (_, tx) => tx.send(name, "result"));
    await log.appendEach(name, ["each"], { idempotencyKeyFrom: "digest" });
    await log.closeTopic(name);
    assert.deepEqual(await values(name), ["result", "each"]);
  }

  await assert.doesNotReject(transact(holder, await topic("held"), 1), "the name was claimed again");
});

test("an ignored fence gives one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const name = await topic("ignored");
  const dropFence: typeof fetch = (to, init) => {
    const headers = new Headers(init?.headers);
    headers.delete("Producer-Fence");
    return fetch(to, { ...init, headers });
  };
  const log = named(name, { fetch: dropFence });

  await transact(log, name, 1);
  await log.append(name, 2);

  assert.deepEqual([await values(name), warn.mock.callCount()], [[1, 2], 1]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /may not be fenced/);
});

test("a second send or a second instance stores again, but a key does not", async () => {
  const [name, first] = [await topic("repeated"), client()];

  for (const log of [first, first, client()]) {
    await log.send(name, "sent");
    await log.append(name, "keyed", { idempotencyKey: "event 1" });
  }

  assert.deepEqual(await values(name), ["sent", "keyed", "sent", "sent"]);
});

test("close waits for appends and transactions, and refuses no later ones", async () => {
  const [name, log] = [await topic("closed-client"), new Client(server.url)];
  void log.append(name, "before");
  void transact(log, name, "before");

  await log.close();
  assert.deepEqual(await values(name), ["before", "before"]);
  await Promise.all([log.append(name, "after"), transact(log, name, "after")]);

  assert.deepEqual(await values(name), ["before", "before", "after", "after"]);
});
