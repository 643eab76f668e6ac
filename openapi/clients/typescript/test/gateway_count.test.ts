// Through a gateway, a client routes records with a topic's partition count for only a second.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Ack, Client } from "oncelog";
import { asGateway, gate, harness, quiet, stopClock, until } from "./harness.js";

const { server, topic } = harness();

/** It moves from partition 1 of 2 to partition 3 of 4. */
const key = "f";

type Write = (log: Client, name: string) => Promise<Ack | undefined>;
const send: Write = (log, name) => log.send(name, 1, { key });
const append: Write = (log, name) => log.append(name, 1, { key });
const transaction: Write = async (log, name) => (await log.transaction((tx) => tx.send(name, 1, { key })))[0];

/** Starts a client that has written to a topic with two partitions, which then has got four. */
async function start(t: TestContext, write: Write, options = {}) {
  const clock = stopClock(t);
  const gateway = { lookups: 0, fails: false, responds: Promise.resolve() };
  const name = await topic(t.name.replaceAll(/\W/g, "-"), [], { partitions: 2 });
  const describe = async () => (await asGateway(`${server.url}/topics/${name}`)).text();
  let description = await describe(); // so that a loaded machine cannot make a lookup late

  const viaGateway: typeof fetch = async (url, init) => {
    if (!String(url).endsWith(`/topics/${name}`)) return fetch(url, init);
    gateway.lookups++;
    await gateway.responds;
    return new Response(gateway.fails ? "" : description, { status: gateway.fails ? 503 : 200 });
  };
  const log = new Client(server.url, { ...quiet, ...options, fetch: viaGateway });
  const partition = async () => (await write(log, name))?.partition;
  assert.equal(await partition(), 1);

  await fetch(`${server.url}/topics/${name}`, { method: "PATCH", headers: { "Content-Type": "application/json" }, body: '{"partitions":4}' });
  description = await describe();
  return { clock, gateway, log, name, partition };
}

for (const [method, write] of Object.entries({ send, append, transaction })) {
  test(`${method} waits for the lookup of an expired count`, async (t) => {
    const { clock, partition } = await start(t, write);
    clock.now += 1_001;

    assert.equal(await partition(), 3);
  });
}

for (const [method, write] of Object.entries({ send, transaction })) {
  test(`${method} renews the count in the background`, async (t) => {
    const { clock, gateway, partition } = await start(t, write);
    const responds = gate();
    gateway.responds = responds;
    clock.now += 600;

    assert.deepEqual([await partition(), await partition()], [1, 1]);
    responds.open();

    await until(async () => (await partition()) === 3);
    assert.equal(gateway.lookups, 2);
  });

  test(`${method} uses the old count until a lookup succeeds`, async (t) => {
    const { clock, gateway, partition } = await start(t, write);
    gateway.fails = true;
    clock.now += 1_001;
    assert.equal(await partition(), 1);

    gateway.fails = false;
    clock.now += 5_000;

    assert.equal(await partition(), 1, "it has waited again");
    await until(async () => (await partition()) === 3);
  });

  test(`${method} stops waiting for a stalled lookup, and replaces a lost one`, async (t) => {
    const { clock, gateway, partition } = await start(t, write);
    gateway.responds = gate();
    clock.now += 1_001;
    assert.equal(await partition(), 1);

    gateway.responds = Promise.resolve();
    clock.now += 61_000;

    assert.equal(await partition(), 3);
  });
}

test("only records that depend on the count renew it", async (t) => {
  const { clock, gateway, log, name } = await start(t, send);
  clock.now += 5_000;

  await Promise.all([log.send(name, 1), log.send(name, 1, { key, partition: 0 })]);
  await log.append(name, 1, { key, idempotencyKey: "event" });

  assert.equal(gateway.lookups, 1);
});

test("a resumed input keeps its count", async (t) => {
  const { clock, partition } = await start(t, send, { producer: "import", resume: true });
  clock.now += 5_000;

  assert.equal(await partition(), 1);
});
