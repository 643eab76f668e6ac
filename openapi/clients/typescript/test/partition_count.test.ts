// `send` and transactions say which partition count has routed them, and route again if the topic has another.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client } from "oncelog";
import { partitionOf } from "../src/record.js";
import { all, asGateway, gate, harness, type ProxiedRequest, quiet, startProxy, upTo } from "./harness.js";

const { server, client, request, topic, values } = harness();

const keys = upTo(40).map((n) => `k${n}`);
const isWrite = ({ body }: ProxiedRequest) => body.includes('"records"');
const hasCount = ({ headers, body }: ProxiedRequest) => /partition-count|partitionCount/.test(headers.get("Prefer") + body);

async function grow(name: string, partitions: number): Promise<void> {
  assert.equal((await request("PATCH", `/topics/${name}`, JSON.stringify({ partitions }))).status, 200);
}

async function recreate(name: string, partitions: number): Promise<void> {
  await client().deleteTopic(name);
  await topic(name, [], { partitions });
}

type Respond = (request: ProxiedRequest, send: () => Promise<Response>) => Promise<Response>;

/** Returns a client that knows a new topic's count. A test can replace `line.respond`. */
async function knowing(t: TestContext, name: string, partitions: number) {
  t.mock.method(console, "warn", () => {});
  await topic(name, [], { partitions });
  const line = { respond: ((_, send) => send()) as Respond };
  const log = new Client(await startProxy(t, server.url, (...request) => line.respond(...request)), quiet);
  await Promise.all(keys.map((key) => log.send(name, -1, { key })));
  return { log, line };
}

/** Asserts that each key has the values from 0 up to `count`, once and in order, in its partition under `partitions`. */
async function assertRouted(name: string, partitions: number, count: number, wantedKeys = keys): Promise<void> {
  const records = (await all(client().readTopic<number>(name))).filter(({ value }) => value >= 0);
  for (const key of wantedKeys) {
    const stored = records.filter((record) => record.key === key).map(({ partition, value }) => [partition, value]);
    assert.deepEqual(stored, upTo(count).map((n) => [partitionOf(key, partitions), n]), key);
  }
}

const changes = { grown: [grow, 4, 7], "grown-wide": [grow, 16, 20], larger: [recreate, 4, 7], smaller: [recreate, 4, 3], "smaller-wide": [recreate, 32, 3] } as const;

for (const [kind, [change, before, after]] of Object.entries(changes)) {
  test(`sends keep their order, and go to their keys' new partitions: ${kind}`, async (t) => {
    const name = `send-${kind}`;
    const { log } = await knowing(t, name, before);
    await change(name, after);

    for (const n of upTo(20)) {
      for (const key of keys) void log.send(name, n, { key });
      await nextTurn();
    }
    await log.flush();

    await assertRouted(name, after, 20);
  });

  test(`transactions go to their keys' new partitions: ${kind}`, async (t) => {
    const name = `transaction-${kind}`;
    const { log } = await knowing(t, name, before);
    await change(name, after);

    const acks = await log.transaction((tx) => {
      for (const key of keys) tx.send(name, 0, { key });
    });

    assert.deepEqual(acks.map(({ partition }) => partition), keys.map((key) => partitionOf(key, after)));
    await assertRouted(name, after, 1);
  });
}

test("batches that were sent behind the refused one are stored once", async (t) => {
  const { log } = await knowing(t, "pipelined", 1);
  await grow("pipelined", 3);

  await Promise.all(upTo(150).flatMap((n) => keys.map((key) => log.send("pipelined", n, { key }))));

  await assertRouted("pipelined", 3, 150);
});

test("a new record waits for an earlier one whose refusal is slow, although the client knows the new count", async (t) => {
  const [{ log, line }, arrived, released] = [await knowing(t, "slow", 1), gate(), gate()];
  const key = keys.find((key) => partitionOf(key, 2) === 1) as string;
  await grow("slow", 2);
  line.respond = async (request, send) => {
    const response = await send();
    if (!request.path.includes("/partitions/0/")) return response;

    arrived.open();
    return released.then(() => response);
  };
  const first = log.send("slow", 0, { key });
  await arrived;

  await log.transaction((tx) => tx.send("slow", -1, { key }));
  const second = log.send("slow", 1, { key });
  setTimeout(released.open, 200);
  await Promise.all([first, second]);

  await assertRouted("slow", 2, 2, [key]);
});

for (const wasStored of [true, false]) {
  test(`a batch that was ${wasStored ? "" : "not "}stored before the change, and got no response, is stored once`, async (t) => {
    const name = `lost-${wasStored}`;
    const { log, line } = await knowing(t, name, 1);
    const key = keys.find((key) => partitionOf(key, 2) === 1) as string;
    line.respond = async (_, send) => {
      line.respond = (_, send) => send();
      if (wasStored) await send();
      await grow(name, 2);
      throw new Error("cut");
    };

    const { partition, duplicate } = await log.send(name, 0, { key });

    assert.deepEqual([partition, duplicate], wasStored ? [0, true] : [1, false]);
    assert.equal((await values(name)).filter((value) => value === 0).length, 1);
  });
}

test("a transaction that was stored before one of its topics lost a partition is not stored twice, or reported as refused", async (t) => {
  const [{ log, line }, kept] = [await knowing(t, "shrunk", 2), await topic("kept")];
  line.respond = async (request, send) => {
    if (!isWrite(request)) return send();

    line.respond = (_, send) => send();
    await send();
    await recreate("shrunk", 1);
    throw new Error("cut");
  };

  const stored = log.transaction((tx) => {
    for (const key of keys) tx.send("shrunk", 0, { key });
    tx.send(kept, 0);
  });

  await assert.rejects(stored, { code: "key-reused", outcome: "unknown" });
  assert.deepEqual(await values(kept), [0]);
});

test("records keep the partition that the program has chosen, and their order", async (t) => {
  const { log } = await knowing(t, "chosen", 1);
  await grow("chosen", 3);

  await Promise.all(upTo(50).flatMap((n) => [log.send("chosen", -1), log.send("chosen", n, { partition: 0 })]));

  const inFirst = await all(client().read<number>("chosen", { partition: 0 }));
  assert.deepEqual(inFirst.map(({ value }) => value).filter((value) => value >= 0), upTo(50));
});

test("a lookup that began before the change is not taken for a fresh one", async (t) => {
  const [{ log, line }, arrived, released] = [await knowing(t, "overlapping", 1), gate(), gate()];
  const [writeArrived, writeReleased] = [gate(), gate()];
  line.respond = async (request, send) => {
    if (isWrite(request)) {
      writeArrived.open();
      return writeReleased.then(send).finally(() => setTimeout(released.open, 200));
    }
    const response = await send();
    if (!request.path.endsWith("/overlapping") || request.body) return response;

    arrived.open();
    return released.then(() => response);
  };
  const first = log.send("overlapping", 0, { key: "k0" });
  await writeArrived;
  await log.createTopic("overlapping", {}); // empties the cache
  const second = log.send("overlapping", 1, { key: "k0" });
  await arrived;

  await grow("overlapping", 2);
  writeReleased.open();
  await Promise.all([first, second]);

  await assertRouted("overlapping", 2, 2, ["k0"]);
});

test("writes fail instead of looping if a cache keeps returning the old count", async (t) => {
  const { log, line } = await knowing(t, "cached", 1);
  const old = await client().describeTopic("cached");
  line.respond = async ({ path }, send) => (path === "/topics/cached" ? Response.json(old) : send());
  await grow("cached", 2);

  const refusal = { code: "offset-mismatch", outcome: "not-applied" };
  await assert.rejects(log.send("cached", 0), refusal);
  await assert.rejects(log.transaction((tx) => tx.send("cached", 0)), refusal);
});

test("records fail if their topic is deleted after the refusal", async (t) => {
  const { log, line } = await knowing(t, "vanishing", 1);
  await grow("vanishing", 2);
  line.respond = async (request, send) => {
    const response = await send();
    if (isWrite(request)) await client().deleteTopic("vanishing");
    return response;
  };

  await assert.rejects(log.send("vanishing", 0), { code: "unknown-topic" });
});

test("no count is sent for a chosen partition, by a named producer, or to a gateway", async (t) => {
  const [name, counted] = [await topic("uncounted", [], { partitions: 2 }), [] as boolean[]];
  const url = await startProxy(t, server.url, (request, send) => {
    if (isWrite(request)) counted.push(hasCount(request));
    return send();
  });
  const [log, named, viaGateway] = [new Client(url), new Client(url, { producer: name }), new Client(url, { fetch: asGateway })];

  await log.send(name, 0, { partition: 1 });
  await log.transaction((tx) => tx.send(name, 0, { partition: 1 }));
  await named.send(name, 0);
  await viaGateway.send(name, 0);
  await viaGateway.transaction((tx) => tx.send(name, 0));
  await log.send(name, 0);

  assert.deepEqual(counted, [false, false, false, false, false, true]);
});

test("a transform's results go to their keys' new partitions", async (t) => {
  const [{ log }, input] = [await knowing(t, "results", 4), await topic("inputs", keys)];
  await client().closeTopic(input);
  await grow("results", 7);

  await log.transform<string>(input, "c", ({ value }, tx) => tx.send("results", 0, { key: value }));

  await assertRouted("results", 7, 1);
});

test("a follower without a partition fails after a growth", async (t) => {
  const [name, paths] = [await topic("followed", [0]), [] as string[]];
  const url = await startProxy(t, server.url, ({ path }, send) => {
    paths.push(path);
    return send();
  });
  const [follower, ofPartition0] = [new Client(url).read(name, { follow: true }), client().read(name, { follow: true, partition: 0 })];
  for (const n of upTo(3)) {
    assert.deepEqual([(await follower.next()).value?.value, (await ofPartition0.next()).value?.value], [n, n]);
    await client().append(name, n + 1);
  }
  assert.equal(paths.filter((path) => path === `/topics/${name}`).length, 1);

  await grow(name, 4);
  await client().closeTopic(name);

  await assert.rejects(all(follower), { name: "RangeError", message: /has 4 partitions; say which one to read/ });
  assert.equal((await all(ofPartition0)).length, 1);
});

// The server would refuse a transaction with too many partitions, and so fail its health check.
test("a transform outgrows one transaction without a refusal", async (t) => {
  const [{ log, line }, input] = [await knowing(t, "outgrown", 64), await topic("many-inputs", upTo(300))];
  const statuses = new Set<number>();
  line.respond = async (_, send) => {
    const response = await send();
    statuses.add(response.status);
    return response;
  };
  await client().closeTopic(input);
  await grow("outgrown", 256);

  await log.transform<number>(input, "c", ({ value }, tx) => {
    for (const n of upTo(5)) tx.send("outgrown", value, { key: `${value}.${n}` });
  });

  assert.equal((await values("outgrown")).length, keys.length + 1500);
  assert.equal(statuses.has(422), false);
});

test("appendEach is repeated if a growth has overtaken it", async (t) => {
  const [{ log, line }, attempts] = [await knowing(t, "each-overtaken", 2), [] as string[]];
  const notReady = { code: "not-ready", detail: "partitions were added", outcome: "unknown", retryable: true };
  line.respond = async ({ path, body }, send) => (attempts.push(path + body) === 1 ? Response.json(notReady, { status: 503 }) : send());

  const { count } = await log.appendEach("each-overtaken", [1, 2], { idempotencyKeyFrom: "digest", key: "a" });

  assert.deepEqual([count, attempts], [2, [attempts[0], attempts[0]]]);
});
