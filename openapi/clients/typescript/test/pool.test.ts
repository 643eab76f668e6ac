// `append` without an idempotency key, which must leave no state for each call on Kafka's brokers. With ONCELOG_TEST_KAFKA, the
// tests use a gateway. Otherwise a single server describes its topics as a gateway does.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { Client, type ClientOptions } from "oncelog";
import { gate, harness, quiet, until, upTo } from "./harness.js";

const brokers = process.env.ONCELOG_TEST_KAFKA;
const { server, client, values, topic } = harness(...(brokers ? ["--kafka", brokers] : []));

type Proxy = (url: string, send: () => Promise<Response>) => Promise<Response> | Response;
type Sent = { pid?: number; epoch?: number; key: string | null };

const newTopic = (partitions = 1): Promise<string> => topic(`pool-${randomUUID()}`, [], { partitions });
const isAppend = (url: string): boolean => url.endsWith("/batches");
const idsOf = (appends: Sent[]): number => new Set(appends.map(({ pid }) => pid)).size;

/** Returns a client of a gateway whose requests go through `proxy`, and the list of its append requests. */
function gateway(proxy: Proxy = (_, send) => send(), options: ClientOptions = {}): { log: Client; appends: Sent[] } {
  const appends: Sent[] = [];
  const log = new Client(server.url, {
    ...quiet,
    ...options,
    async fetch(url, init) {
      if (isAppend(String(url))) appends.push({ ...JSON.parse(String(init?.body)), key: new Headers(init?.headers).get("Idempotency-Key") });
      return proxy(String(url), async () => {
        const response = await fetch(url, { ...init, signal: null });
        return Response.json({ ...(await response.json()), createdAt: undefined }, { status: response.status });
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

test("concurrent calls share a few ids", async () => {
  const [name, { log, appends }] = [await newTopic(2), gateway()];

  const acks = await Promise.all(upTo(120).map(() => log.append(name, "same")));

  assert.equal(new Set(acks.map((ack) => JSON.stringify(ack))).size, 120);
  assert.deepEqual([(await values(name)).length, idsOf(appends)], [120, 8]);
});

test("a retry is a duplicate", async () => {
  const name = await newTopic();
  const { log, appends } = gateway(async (url, send) => {
    const response = await send();
    return isAppend(url) && appends.length === 1 ? new Response("", { status: 502 }) : response;
  });

  assert.deepEqual(await log.append(name, "same"), { partition: 0, offset: 0, duplicate: true });
  assert.deepEqual(await log.append(name, "same"), { partition: 0, offset: 1, duplicate: false });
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

  for (const offset of [1, 2]) assert.deepEqual(await log.append(name, "same"), { partition: 0, offset, duplicate: false });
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

test("waiting calls give up with those in flight", async () => {
  const [name, released] = [await newTopic(2), gate()];
  const hang: Proxy = (url, send) => (url.endsWith("/0/batches") ? released.then(() => new Response("", { status: 504 })) : send());
  const { log, appends } = gateway(hang, { giveUpAfter: 0 });

  const outcomes = upTo(12).map((n) => log.append(name, n, { partition: 0 }).catch((error) => error.outcome));
  await until(() => appends.length === 8);
  assert.equal((await log.append(name, "healthy", { partition: 1 })).offset, 0);
  released.open();

  assert.deepEqual(await Promise.all(outcomes), [...Array(8).fill("unknown"), ...Array(4).fill("not-applied")]);
});

test("only a gateway gets a producer id", async () => {
  const name = await newTopic();

  await client().append(name, 1);

  const { items } = await (await fetch(`${server.url}/topics/${name}/partitions/0/producers`)).json();
  assert.equal(items.length, brokers ? 1 : 0);
});
