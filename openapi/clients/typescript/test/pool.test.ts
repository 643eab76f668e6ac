// `append` without an idempotency key, which must leave no state for each call on Kafka's brokers. With ONCELOG_TEST_KAFKA, the
// tests use a gateway. Otherwise a single server describes its topics as a gateway does.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { beforeEach, mock, test } from "node:test";
import { Client, type ClientOptions } from "oncelog";
import { gate, harness, ownServer, quiet, stopClock, until, upTo } from "./harness.js";

const brokers = process.env.ONCELOG_TEST_KAFKA;
const { server, client, values, topic } = harness(...(brokers ? ["--kafka", brokers] : []));

type Proxy = (url: string, send: () => Promise<Response>) => Promise<Response> | Response;
type Sent = { pid?: number; epoch?: number; key: string | null };

const newTopic = (partitions = 1): Promise<string> => topic(`pool-${randomUUID()}`, [], { partitions });
const isAppend = (url: string): boolean => url.endsWith("/batches");
const idsOf = (appends: Sent[]): number => new Set(appends.map(({ pid }) => pid)).size;

/** The timers that end the calls' waits for an id. They fire only when a test says so, and not because the machine is slow. */
let waitTimers = new Map<unknown, () => void>();
beforeEach(() => {
  mock.restoreAll();
  waitTimers = new Map();
  const [set, clear] = [setTimeout, clearTimeout];
  mock.method(globalThis, "clearTimeout", (timer: NodeJS.Timeout) => waitTimers.delete(timer) || clear(timer));
  mock.method(globalThis, "setTimeout", (fire: () => void, ms: number, ...rest: []) => {
    if (fire.name !== "extendOrEndWait") return set(fire, ms, ...rest);
    waitTimers.set(fire, fire);
    return fire;
  });
});

function endWaits(): void {
  for (const fire of waitTimers.values()) fire();
}

/** Returns a client of a gateway whose requests go through `proxy`, and the list of its append requests. */
function gateway(proxy: Proxy = (_, send) => send(), options: ClientOptions = {}, address = server.url): { log: Client; appends: Sent[] } {
  const appends: Sent[] = [];
  const log = new Client(address, {
    ...quiet,
    ...options,
    async fetch(url, init) {
      if (isAppend(String(url))) appends.push({ ...JSON.parse(String(init?.body)), key: new Headers(init?.headers).get("Idempotency-Key") });
      return proxy(String(url), async () => {
        const response = await fetch(url, { ...init, signal: null });
        return Response.json({ ...(await response.json()), isGateway: true }, { status: response.status });
      });
    },
  });
  return { log, appends };
}

test("calls in turn share one id", async () => {
  const [name, { log, appends }] = [await newTopic(3), gateway()];

  for (const key of "abcabc") {
    const { partition } = await client().send(name, "same", { key });
    assert.equal((await log.append(name, "same", { key })).partition, partition);
  }

  assert.equal((await values(name)).length, 12);
  assert.deepEqual([idsOf(appends), appends.filter(({ key }) => key)], [1, []]);
});

test("concurrent calls share a few ids", async (t) => {
  stopClock(t);
  const [name, { log, appends }] = [await newTopic(2), gateway()];

  const acks = await Promise.all(upTo(120).map(() => log.append(name, "same")));

  assert.equal(new Set(acks.map((ack) => JSON.stringify(ack))).size, 120);
  assert.deepEqual([(await values(name)).length, appends.filter(({ key }) => key)], [120, []]);
  assert.ok(idsOf(appends) <= 8, `the calls used ${idsOf(appends)} ids, but short waits allow only 8`);
});

test("a retry is a duplicate", async () => {
  const name = await newTopic();
  const { log, appends } = gateway(async (url, send) => {
    const response = await send();
    return isAppend(url) && appends.length === 1 ? new Response("", { status: 502 }) : response;
  });

  assert.deepEqual(await log.append(name, "same"), { partition: 0, offset: 0, duplicate: true, uncompared: false });
  assert.deepEqual(await log.append(name, "same"), { partition: 0, offset: 1, duplicate: false, uncompared: false });
});

test("the late request of a call that gave up does not replace the next call", async () => {
  const name = await newTopic();
  let held: (() => Promise<Response>) | undefined;
  const deliverFirstRequestLate: Proxy = async (url, send) => {
    if (isAppend(url) && !held) {
      held = send;
      return new Response("", { status: 504 });
    }
    if (isAppend(url)) await held?.();
    return send();
  };
  const { log } = gateway(deliverFirstRequestLate, { giveUpAfter: 0 });

  await assert.rejects(log.append(name, "same"), { outcome: "unknown" });

  for (const offset of [1, 2]) assert.deepEqual(await log.append(name, "same"), { partition: 0, offset, duplicate: false, uncompared: false });
});

test("a new id follows the last epoch", async () => {
  const name = await newTopic();
  let ids = 0;
  const { log, appends } = gateway(async (url, send) => {
    const response = await send();
    return url.endsWith("/producers") && ids++ === 0 ? Response.json({ ...(await response.json()), epoch: 32_765 }) : response;
  });

  for (const offset of upTo(3)) assert.equal((await log.append(name, "same")).offset, offset);

  assert.deepEqual([appends.map(({ epoch }) => epoch), idsOf(appends)], [[32_765, 32_766, 0], 2]);
});

test("a new id follows a restore from a snapshot", async (t) => {
  const [name, { log, appends }] = [await newTopic(), gateway()];
  await log.append(name, 1);

  const later = Date.now() + 60_000;
  t.mock.method(Date, "now", () => later);
  await log.append(name, 2);

  assert.equal(idsOf(appends), 2);
});

test("an id that the server does not know is replaced", async () => {
  const name = await newTopic();
  let ids = 0;
  const { log, appends } = gateway((url, send) => (url.endsWith("/producers") && ids++ === 0 ? Response.json({ pid: 2 ** 51, epoch: 0 }) : send()));

  for (const offset of upTo(2)) assert.equal((await log.append(name, "same")).offset, offset);

  assert.equal(appends.at(-1)?.key, null);
});

test("random keys are used if no id is issued", async (t) => {
  const quota = { code: "rate-limited", detail: "used up", outcome: "not-applied", retryable: true };
  for (const refusal of [new Response("", { status: 403 }), Response.json(quota, { status: 429, headers: { "Retry-After": "60" } })]) {
    const [name, warn, refuse] = [await newTopic(), t.mock.method(console, "warn", () => {}), t.mock.fn(() => refusal)];
    const { log } = gateway((url, send) => (url.endsWith("/producers") ? refuse() : send()));

    for (const offset of upTo(3)) assert.equal((await log.append(name, "same")).offset, offset);

    assert.deepEqual([refuse.mock.callCount(), warn.mock.callCount()], [1, 1]);
    warn.mock.restore();
  }
});

test("the pool grows by one id at a time, and calls that have waited for a second use random keys", async (t) => {
  const [name, released, warn] = [await newTopic(2), gate(), t.mock.method(console, "warn", () => {})];
  const idRequests: string[] = [];
  const { log, appends } = gateway((url, send) => {
    if (url.endsWith("/0/batches")) return released.then(send);
    if (!url.endsWith("/producers")) return send();
    idRequests.push("sent");
    return send().finally(() => idRequests.push("answered"));
  });

  const acks = upTo(12).map(() => log.append(name, "same", { partition: 0 }));
  await until(() => appends.length === 8);
  assert.equal((await log.append(name, "healthy", { partition: 1 })).offset, 0);
  assert.equal(idsOf(appends), 8);

  endWaits();
  await until(() => appends.length === 13);
  released.open();
  await Promise.all(acks);

  assert.deepEqual(idRequests, upTo(9).flatMap(() => ["sent", "answered"])); // one is for `send`
  assert.deepEqual([(await values(name)).length, appends.filter(({ key }) => key).length, warn.mock.callCount()], [13, 4, 1]);
});

test("the pool grows beyond eight ids if calls wait long although appends succeed", async (t) => {
  const [name, clock, first, others] = [await newTopic(), stopClock(t), gate(), gate()];
  const { log, appends } = gateway((url, send) => (isAppend(url) ? (appends.length === 1 ? first : others).then(send) : send()));
  const acks = upTo(10).map((n) => log.append(name, n));
  await until(() => appends.length === 8);

  clock.now += 600;
  first.open();
  await until(() => appends.length === 10);
  others.open();
  await Promise.all(acks);

  assert.deepEqual([idsOf(appends), appends.filter(({ key }) => key)], [9, []]);
});

for (const [behaviour, giveUpAfter, quietMs, keys] of [
  ["keep waiting while appends succeed", 120_000, 900, 0],
  ["keep waiting if they have no deadline", Infinity, 900, 0],
  ["use keys a second after the last success", 120_000, 1_100, 3],
  ["use keys near their deadline", 2_000, 900, 3],
] as const) {
  test(`the calls of a burst ${behaviour}`, async (t) => {
    t.mock.method(console, "warn", () => {});
    const [name, clock, first, others] = [await newTopic(), stopClock(t), gate(), gate()];
    const { log, appends } = gateway((url, send) => (isAppend(url) ? (appends.length === 1 ? first : others).then(send) : send()), { giveUpAfter });
    const acks = upTo(12).map((n) => log.append(name, n));
    await until(() => appends.length === 8);

    clock.now += 400;
    first.open();
    await until(() => appends.length === 9);
    clock.now += quietMs;
    endWaits();
    others.open();
    await Promise.all(acks);

    assert.deepEqual([(await values(name)).length, appends.filter(({ key }) => key).length], [12, keys]);
  });
}

test("a call does not wait for a slow id, which later calls use", async () => {
  const [name, released] = [await newTopic(), gate()];
  const { log, appends } = gateway((url, send) => (url.endsWith("/producers") ? released.then(send) : send()));

  const first = log.append(name, 1);
  await until(() => waitTimers.size === 1).then(endWaits);
  await first;
  released.open();
  await log.append(name, 2);

  assert.deepEqual(appends.map(({ epoch }) => epoch), [undefined, 0]);
});

test("send gets an id before the pool uses up the quota", async (t) => {
  const [own, refused] = [await ownServer(t, ["--quota-producers", "2"]), gate()];
  const holdAppendsUntilRefusal: Proxy = async (url, send) => {
    if (isAppend(url)) await refused;
    const response = await send();
    if (response.status === 429) refused.open();
    return response;
  };
  const { log, appends } = gateway(holdAppendsUntilRefusal, { giveUpAfter: 0 }, own.url);
  await log.createTopic("quota");

  await Promise.all(upTo(5).map(() => log.append("quota", "same")));

  assert.deepEqual(await log.send("quota", "same"), { partition: 0, offset: 5, duplicate: false, uncompared: false });
  assert.deepEqual([idsOf(appends), appends.filter(({ key }) => key)], [2, []]);
});

test("once the quota of ids is used up, calls wait only for a second although appends succeed", async (t) => {
  const [own, warn] = [await ownServer(t, ["--quota-producers", "2"]), t.mock.method(console, "warn", () => {})];
  const [clock, refused, others] = [stopClock(t), gate(), gate()];
  const holdAppends: Proxy = async (url, send) => {
    if (isAppend(url)) await (appends.length === 1 ? refused : others);
    const response = await send();
    if (response.status === 429) refused.open();
    return response;
  };
  const { log, appends } = gateway(holdAppends, {}, own.url);
  await log.createTopic("quota");
  const acks = upTo(5).map(() => log.append("quota", "same"));
  await until(() => appends.length === 2);

  clock.now += 900;
  endWaits();
  others.open();
  const offsets = (await Promise.all(acks)).map(({ offset }) => offset);

  assert.deepEqual([offsets.sort(), appends.filter(({ key }) => key).length, warn.mock.callCount()], [upTo(5), 3, 1]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /rate-limited/);
});

test("under a quota of requests, calls keep waiting while appends succeed", async (t) => {
  const quota = { code: "rate-limited", detail: "used up", outcome: "not-applied", retryable: true };
  const [name, clock, others] = [await newTopic(), stopClock(t), gate()];
  let idRequests = 0;
  const throttleIds: Proxy = async (url, send) => {
    if (url.endsWith("/producers") && idRequests++ > 0) return Response.json(quota, { status: 429, headers: { "Retry-After": "1" } });
    if (isAppend(url) && appends.length > 1) await others;
    return send();
  };
  const { log, appends } = gateway(throttleIds);
  const acks = upTo(5).map(() => log.append(name, "same"));
  await until(() => appends.length === 2);

  clock.now += 900;
  endWaits();
  others.open();
  await Promise.all(acks);

  assert.deepEqual([appends.length, appends.filter(({ key }) => key)], [5, []]);
});

test("append does not take the producer's name from a program that is sending", async () => {
  const [name, producer] = [await newTopic(), randomUUID()];
  const [sender, { log }] = [new Client(server.url, { producer }), gateway(undefined, { producer })];
  await sender.send(name, "first");

  await Promise.all(upTo(10).map((n) => log.append(name, n)));
  await sender.send(name, "last");

  assert.equal((await log.place(name)).nextSeq, 2);
});

test("a record with the caller's key is stored once, also by two programs", async () => {
  const [name, idempotencyKey] = [await newTopic(3), randomUUID()];

  const first = await gateway().log.append(name, "same", { idempotencyKey });
  const second = await gateway().log.append(name, "same", { idempotencyKey });

  assert.deepEqual([second, await values(name)], [{ ...first, duplicate: true }, ["same"]]);
});

test("a record that may be stored is not sent again with a key if its retry is fenced", async () => {
  const name = await newTopic();
  const { log, appends } = gateway(async (url, send) => {
    const response = await send();
    if (!isAppend(url) || appends.length > 1) return response;

    const body = JSON.stringify({ pid: appends[0]?.pid, epoch: 99, baseSeq: 0, records: [{ value: "copy" }] });
    await fetch(url, { method: "POST", body, headers: { "Content-Type": "application/json" } });
    return new Response("", { status: 502 });
  });

  await assert.rejects(log.append(name, "first"), { code: "producer-fenced", outcome: "unknown" });
  await log.append(name, "next");

  assert.deepEqual([await values(name), idsOf(appends)], [["first", "copy", "next"], 2]);
});

test("a call that fails frees its id", async () => {
  const name = await newTopic();
  const { log, appends } = gateway((url, send) => (isAppend(url) && appends.length === 1 ? new Response("", { status: 413 }) : send()));

  await assert.rejects(log.append(name, 1), { outcome: "not-applied" });
  await log.append(name, 2);

  assert.deepEqual([await values(name), idsOf(appends)], [[2], 1]);
});

test("only a gateway gets a producer id", async () => {
  const name = await newTopic();

  await client().append(name, 1);

  const { items } = await (await fetch(`${server.url}/topics/${name}/partitions/0/producers`)).json();
  assert.equal(items.length, brokers ? 1 : 0);
});
