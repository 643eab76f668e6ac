// A client outlives a topic that another program deletes and creates again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Ack, Client } from "oncelog";
import { harness, quiet, stopClock, until, upTo } from "./harness.js";

const { server, client, topic } = harness();

const keys = upTo(12).map(String);
const sendKeys = (log: Client, name: string) => Promise.all(keys.map(async (key) => (await log.send(name, 1, { key })).partition));

/** Returns where a new client, which knows the topic's present partition count, puts the keys. */
const expected = (name: string) => sendKeys(client(), name);

/** Describes topics without their creation time, and with `staleCount` partitions if that is set. */
function gateway() {
  const state = { staleCount: 0, lookups: 0, refusesWrites: false };
  const viaGateway: typeof fetch = async (url, init) => {
    if (state.refusesWrites && init?.method === "POST") {
      return Response.json({ code: "unknown-partition", detail: "none", outcome: "not-applied", retryable: false }, { status: 404 });
    }

    const response = await fetch(url, init);
    if (init?.method !== "GET" || !/\/topics\/[^/]+$/.test(String(url))) return response;
    const about = (await response.json()) as { partitions: number };
    state.lookups++;
    return Response.json({ ...about, createdAt: undefined, partitions: state.staleCount || about.partitions });
  };
  return Object.assign(state, { log: new Client(server.url, { ...quiet, fetch: viaGateway }) });
}

const writes: Record<string, (log: Client, name: string, key: string) => Promise<Ack | Ack[]>> = {
  send: (log, name, key) => log.send(name, 1, { key }),
  append: (log, name, key) => log.append(name, 1, { key }),
  transaction: (log, name, key) => log.transaction((tx) => tx.send(name, 1, { key })),
};

for (const [method, write] of Object.entries(writes)) {
  test(`${method} uses the lower count after one refusal`, async () => {
    for (const [kind, log] of Object.entries({ server: client(), gateway: gateway().log })) {
      const name = await topic(`${method}-${kind}`, [], { partitions: 3 });
      const key = String((await expected(name)).indexOf(2));
      await write(log, name, key);

      await client().deleteTopic(name);
      await topic(name, [], { partitions: 2 });
      await assert.rejects(write(log, name, key), { code: "unknown-partition" });
      await write(log, name, key);
      assert.deepEqual(await sendKeys(log, name), await expected(name));
    }
  });
}

test("a write to a deleted topic drops its count", async () => {
  const [log, name] = [client(), await topic("deleted", [], { partitions: 3 })];
  await log.append(name, 1);

  await client().deleteTopic(name);
  await assert.rejects(log.send(name, 1), { code: "unknown-topic" });
  await topic(name, [], { partitions: 5 });
  assert.deepEqual(await sendKeys(log, name), await expected(name));
});

test("the count recovers from a stale refusal, and a stale response does not lower it again", async (t) => {
  const [clock, through, name] = [stopClock(t), gateway(), await topic("stale", [], { partitions: 3 })];
  const { log } = through;
  const highestUsed = async () => Math.max(...(await sendKeys(log, name)));
  async function refresh(staleCount: number): Promise<void> {
    const before = through.lookups;
    through.staleCount = staleCount;
    clock.now += 2_000;
    await log.send(name, 1, { partition: 0 });
    await until(() => through.lookups > before);
  }
  assert.equal(await highestUsed(), 2);

  Object.assign(through, { staleCount: 2, refusesWrites: true });
  await assert.rejects(log.send(name, 1, { partition: 2 }), { code: "unknown-partition" });
  through.refusesWrites = false;
  assert.equal(await highestUsed(), 1);

  await refresh(1);
  assert.equal(await highestUsed(), 1);
  await refresh(0);
  assert.equal(await highestUsed(), 2);
});

test("a refresh believes a lower count that cannot be stale", async (t) => {
  const [clock, through, name] = [stopClock(t), gateway(), await topic("refreshed", [], { partitions: 3 })];
  await sendKeys(through.log, name);

  through.staleCount = 2;
  clock.now += 301_000;
  await through.log.send(name, 1);
  await until(() => through.lookups === 2);
  assert.equal(Math.max(...(await sendKeys(through.log, name))), 1);
});

test("a wrong partition number keeps the count", async () => {
  const [through, name] = [gateway(), await topic("wrong", [], { partitions: 3 })];
  await assert.rejects(through.log.append(name, 1, { partition: 3 }), { code: "unknown-partition" });
  await sendKeys(through.log, name);
  assert.equal(through.lookups, 1);
});
