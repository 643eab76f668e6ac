// A client outlives a topic that another program deletes and creates again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Ack, Client } from "oncelog";
import { gate, harness, quiet, stopClock, until, upTo } from "./harness.js";

const { server, client, topic, values } = harness();
const autoCreating = harness("--auto-create-topics", "1");

const keys = upTo(12).map(String);
const sendKeys = (log: Client, name: string) => Promise.all(keys.map(async (key) => (await log.send(name, 1, { key })).partition));

/** Returns where a new client, which knows the topic's present partition count, puts the keys. */
const expected = (name: string) => sendKeys(client(), name);

/** Describes topics as a gateway does, and with `staleCount` partitions if that is set. */
function gateway() {
  const state = { staleCount: 0, lookups: 0, refusesWrites: false, isMissing: false, id: undefined as string | undefined };
  const viaGateway: typeof fetch = async (url, init) => {
    if (state.refusesWrites && init?.method === "POST") {
      return Response.json({ code: "unknown-partition", detail: "none", outcome: "not-applied", retryable: false }, { status: 404 });
    }

    const response = await fetch(url, init);
    if (state.isMissing && String(url).endsWith("/limits")) return Response.json({ ...((await response.json()) as object), isGateway: true, autoCreateTopics: 2 });
    if (init?.method !== "GET" || !/\/topics\/[^/]+$/.test(String(url))) return response;
    const about = (await response.json()) as { id: string; partitions: number };
    state.lookups++;
    if (state.isMissing) return Response.json({ code: "unknown-topic", detail: "none", outcome: "not-applied", retryable: false }, { status: 404 });
    return Response.json({ ...about, isGateway: true, id: state.id ?? about.id, partitions: state.staleCount || about.partitions });
  };
  return Object.assign(state, { log: new Client(server.url, { ...quiet, fetch: viaGateway }) });
}

const writes: Record<string, (log: Client, name: string, key: string) => Promise<Ack | Ack[]>> = {
  send: (log, name, key) => log.send(name, 1, { key }),
  append: (log, name, key) => log.append(name, 1, { key }),
  transaction: (log, name, key) => log.transaction((tx) => tx.send(name, 1, { key })),
};

for (const [method, write] of Object.entries(writes)) {
  test(`${method} uses the lower count at once, or on a gateway after one refusal`, async () => {
    for (const [kind, log] of Object.entries({ server: client(), gateway: gateway().log })) {
      const name = await topic(`${method}-${kind}`, [], { partitions: 3 });
      const key = String((await expected(name)).indexOf(2));
      await write(log, name, key);

      await client().deleteTopic(name);
      await topic(name, [], { partitions: 2 });
      if (kind === "gateway") await assert.rejects(write(log, name, key), { code: "unknown-partition" });
      await write(log, name, key);
      assert.deepEqual(await sendKeys(log, name), await expected(name));
    }
  });
}

test("append follows a topic that returns with more partitions, and send learns the count from it", async () => {
  const [log, name] = [client(), await topic("more")];
  await log.append(name, 1);
  await client().deleteTopic(name);
  await topic(name, [], { partitions: 4 });
  const partitions = await expected(name);
  const key = String(partitions.indexOf(3));

  assert.equal((await log.append(name, 1, { key })).partition, 3);
  assert.deepEqual(await sendKeys(log, name), partitions);
});

for (const [method, write] of Object.entries(writes)) {
  test(`${method} finds a topic that was created after an earlier call's lookup began`, async () => {
    const [name, isMissing, released] = [`late-${method}`, gate(), gate()];
    const holdingRefusals: typeof fetch = async (url, init) => {
      const response = await fetch(url, init);
      if (response.ok) return response;
      isMissing.open();
      return released.then(() => response);
    };
    const log = new Client(server.url, { fetch: holdingRefusals });
    const early = assert.rejects(write(log, name, "early"), { code: "unknown-topic" });
    await isMissing;
    await topic(name);

    const late = [write(log, name, "late"), write(log, name, "later")];
    released.open();

    await Promise.all([early, ...late]);
    assert.deepEqual(await values(name), [1, 1]);
  });
}

/** A fetch that imitates a proxy which drops the header Auto-Create. */
const withoutAutoCreateHeader: typeof fetch = async (url, init) => {
  const response = await fetch(url, init);
  const headers = [...response.headers].filter(([name]) => name !== "auto-create");
  return new Response(response.body, { status: response.status, headers });
};

// The server would create the topic with one partition, but not within ten minutes of its deletion.
for (const [method, write] of Object.entries(writes)) {
  for (const [kind, through] of Object.entries({ direct: fetch, proxied: withoutAutoCreateHeader })) {
    test(`${method} keeps a key's partition in a topic that returns, over a ${kind} connection`, async (t) => {
      const [clock, name] = [stopClock(t), await autoCreating.topic(`${method}-${kind}`, [], { partitions: 3 })];
      const log = new Client(autoCreating.server.url, { ...quiet, fetch: through });
      const key = String((await sendKeys(log, name)).indexOf(2));
      clock.now += 61_000;

      await autoCreating.client().deleteTopic(name);
      for (const _ of upTo(3)) await assert.rejects(write(log, name, key), { code: /^unknown-(topic|partition)$/ });
      await autoCreating.topic(name, [], { partitions: 3 });

      assert.equal([await write(log, name, key)].flat()[0]?.partition, 2);
    });
  }
}

// The restart ends the pause in which no append creates the topic.
test("send creates a deleted topic again after a restart", async () => {
  const [log, name] = [autoCreating.client(), await autoCreating.topic("restarted", [], { partitions: 3 })];
  await sendKeys(log, name);
  await autoCreating.client().deleteTopic(name);
  await autoCreating.server.kill();
  await autoCreating.server.start();

  assert.deepEqual(new Set(await sendKeys(log, name)), new Set([0]));
});

// The topic could return between the lookup and the write, and would then accept the wrong partition.
test("no record is routed while the server would not create its topic", async (t) => {
  const [counted, name] = [t.mock.fn(fetch), await autoCreating.topic("paused", [], { partitions: 3 })];
  const log = new Client(autoCreating.server.url, { ...quiet, fetch: counted });
  await autoCreating.client().deleteTopic(name);

  for (const write of Object.values(writes)) await assert.rejects(write(log, name, "key"), { code: "unknown-topic" });

  assert.deepEqual(counted.mock.calls.map((call) => call.arguments[1]?.method), ["GET", "GET", "GET"]);
});

test("an import routes no record while the server would not create its topic", async (t) => {
  t.mock.method(console, "warn", () => {});
  const name = await autoCreating.topic("paused-import", [], { partitions: 3 });
  await autoCreating.client().deleteTopic(name);
  const thenCreateAgain: typeof fetch = async (url, init) => {
    const response = await fetch(url, init);
    if (response.status === 404) await autoCreating.topic(name, [], { partitions: 3 });
    return response;
  };
  const log = new Client(autoCreating.server.url, { ...quiet, producer: name, resume: true, fetch: thenCreateAgain });

  await assert.rejects(log.send(name, 1, { key: "key" }), { code: "unknown-topic" });
});

test("a deleted topic does not stop a named producer in others", async (t) => {
  t.mock.method(console, "warn", () => {});
  const [clock, log] = [stopClock(t), new Client(autoCreating.server.url, { ...quiet, producer: "of-streams" })];
  await log.place("deleted-stream", 0);
  await log.send("deleted-stream", 1);
  clock.now += 2_000;

  await autoCreating.client().deleteTopic("deleted-stream");
  await assert.rejects(log.send("deleted-stream", 2), { code: "out-of-order-sequence" });

  assert.equal((await log.send("other-stream", 1)).offset, 0);
});

test("a write to a deleted topic drops its count", async () => {
  const [log, name] = [client(), await topic("deleted", [], { partitions: 3 })];
  await log.append(name, 1);

  await client().deleteTopic(name);
  await assert.rejects(log.send(name, 1), { code: "unknown-topic" });
  await topic(name, [], { partitions: 5 });
  assert.deepEqual(await sendKeys(log, name), await expected(name));
});

for (const [report, lag, highestLater] of [["fewer partitions", { staleCount: 2 }, 2], ["no topic", { isMissing: true }, 1]] as const) {
  test(`keys do not move if a gateway refuses a partition, and then reports ${report}`, async (t) => {
    const [clock, through, name] = [stopClock(t), gateway(), await topic(`stale-${highestLater}`, [], { partitions: 3 })];
    async function highestUsedAfterRefusal(): Promise<number> {
      through.refusesWrites = true;
      await assert.rejects(through.log.append(name, 1, { partition: 0 }), { code: "unknown-partition" });
      through.refusesWrites = false;
      return Math.max(...(await sendKeys(through.log, name)));
    }
    await sendKeys(through.log, name);

    Object.assign(through, lag);
    assert.equal(await highestUsedAfterRefusal(), 2);
    clock.now += 61_000; // a topic that is still missing now has been deleted
    assert.equal(await highestUsedAfterRefusal(), highestLater);
  });
}

test("a refresh believes a gateway's lower count only if the topic has a new id", async (t) => {
  const [clock, through, name] = [stopClock(t), gateway(), await topic("refreshed", [], { partitions: 3 })];
  async function highestUsedAfterRefresh(): Promise<number> {
    const before = through.lookups;
    clock.now += 301_000;
    await through.log.send(name, 1, { partition: 0 });
    await until(() => through.lookups > before);
    await through.log.send(name, 1, { partition: 0 }); // gives the client time to read the response
    return Math.max(...(await sendKeys(through.log, name)));
  }
  await sendKeys(through.log, name);

  through.staleCount = 2;
  assert.equal(await highestUsedAfterRefresh(), 2);
  through.id = "of a new topic";
  assert.equal(await highestUsedAfterRefresh(), 1);
});

const workers: Record<string, (log: Client, source: string, out: string, key: string) => Promise<unknown>> = {
  results: (log, source, out, key) => log.transform(source, "c", (_, tx) => tx.send(out, 1, { key })),
  letters: (log, source, out) => log.work(source, "c", () => Promise.reject(new Error("no")), { deadLetterTopic: out, maxAttempts: 1 }),
};

for (const [kind, run] of Object.entries(workers)) {
  test(`a worker outlives the topic for its ${kind}`, async () => {
    const [log, source, out] = [client(), await topic(`${kind}-in`), await topic(`${kind}-out`, [], { partitions: 3 })];
    const key = String((await sendKeys(log, out)).indexOf(2));
    await log.append(source, 1, { key });
    await log.closeTopic(source);

    await client().deleteTopic(out);
    await topic(out, [], { partitions: 2 });
    await run(log, source, out, key);
    await log.closeTopic(out);
    assert.deepEqual(await values(out), [1]);
  });
}

test("a wrong partition number keeps the count", async () => {
  const [through, name] = [gateway(), await topic("wrong", [], { partitions: 3 })];
  await assert.rejects(through.log.append(name, 1, { partition: 3 }), { code: "unknown-partition" });
  await sendKeys(through.log, name);
  assert.equal(through.lookups, 1);
});
