// Topics that end: closing, stream prefixes and tickets.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { queryObjects } from "node:v8";
import { Client, type StoredRecord } from "oncelog";
import { all, harness, ownServer, quiet, stoppable, upTo } from "./harness.js";

const { server, client, topic } = harness("--stream-prefix", "chat.", "--auto-create-topics", "12");
const valuesOf = async (records: AsyncIterable<StoredRecord>) => (await all(records)).map(({ value }) => value);
const timeout = 60_000;

test("closing waits for the records, and a follower returns at the end", { timeout }, async () => {
  const log = client();
  for (const n of upTo(100)) void log.send("chat.a", n, { key: String(n) });
  assert.equal((await log.closeTopic("chat.a")).partitions, 1);
  assert.deepEqual(await valuesOf(log.read("chat.a", { follow: true })), upTo(100));
});

test("nothing is kept for a topic that is closed or deleted", async () => {
  const log = client();
  async function objectsAfter(first: number, streams: number): Promise<number> {
    for (let n = first; n < first + streams; n++) {
      await log.send(`chat.${n}`, n);
      await (n % 2 ? log.closeTopic(`chat.${n}`) : log.deleteTopic(`chat.${n}`));
    }
    await sleep(1100); // fetch keeps its timers for up to a second
    queryObjects(Object, { format: "count" }); // it collects the garbage, some of which needs a second round
    await sleep(100);
    return queryObjects(Object, { format: "count" });
  }

  // Node.js allocates some hundred objects only once, at no fixed time. A leak shows in both rounds.
  const [first, second, third] = [await objectsAfter(0, 50), await objectsAfter(50, 250), await objectsAfter(300, 250)];
  const growth = Math.min(second - first, third - second);
  assert.ok(growth < 250, `${growth} more objects after 250 streams`);
});

test("a record after the end is no duplicate", async () => {
  const [log, other, name] = [client(), client(), await topic("late")];
  for (const each of [log, other]) await each.send(name, "same");
  await log.append(name, "once", { idempotencyKey: "a" });
  await log.closeTopic(name);
  for (const each of [log, other, other]) await assert.rejects(each.send(name, "same"), { code: "topic-closed" });
  assert.deepEqual(await log.append(name, "once", { idempotencyKey: "a" }), { partition: 0, offset: 2, duplicate: true, uncompared: false });
});

test("a failed record keeps its topic open", async () => {
  const [log, name] = [client(), await topic("failed", [], { maxBatchBytes: 100 })];
  const calls = [log.send(name, "x".repeat(200)), log.closeTopic(name)];
  await Promise.all(calls.map((call) => assert.rejects(call, { code: "too-large" })));
  assert.equal((await log.describeTopic(name)).closedAt, undefined);
});

test("a record that has failed earlier keeps only its own topic open, until the second call", async () => {
  const log = client();
  for (const [value, code] of [["x".repeat(200), "too-large"], [Number.NaN, "malformed-request"]] as const) {
    const name = await topic(code, [], { maxBatchBytes: 100 });
    await assert.rejects(log.send(name, value), { code });
    await log.send(name, "later");
    await log.closeTopic(await topic(`beside-${code}`));
    await assert.rejects(log.closeTopic(name), { code });
    assert.equal((await log.describeTopic(name)).closedAt, undefined);
    assert.ok((await log.closeTopic(name)).closedAt);
  }
});

test("a name is used again after a deletion, and a place outlasts the end", async () => {
  const named = new Client(server.url, { producer: "importer" });
  for (const log of [client(), named]) {
    for (const _ of upTo(2)) {
      assert.deepEqual(await log.send(await topic("again"), "same"), { partition: 0, offset: 0, duplicate: false, uncompared: false });
      await log.deleteTopic("again");
    }
  }
  await named.send(await topic("again"), 1);
  await named.closeTopic("again");
  assert.deepEqual(await named.place("again"), { nextSeq: 1, lastOffset: 0 });
});

test("followers may come early", { timeout }, async (t) => {
  const requests = t.mock.fn(fetch);
  const [log, follow] = [new Client(server.url, { fetch: requests }), true];
  const readers = [
    log.readTopic("chat.early", { from: "latest", follow }),
    log.read("chat.early", { follow }),
    log.read("chat.early", { partition: 0, offset: 1, follow }),
  ];
  const seen = Promise.all(readers.map(valuesOf));
  while (requests.mock.calls.filter((call) => /waitMs=[1-9]/.test(String(call.arguments[0]))).length < 3) await sleep(20);
  await Promise.all([log.send("chat.early", 0), log.send("chat.early", 1), log.closeTopic("chat.early")]);
  assert.deepEqual(await seen, [[0, 1], [0, 1], [1]]);
});

test("a follower gives up on a missing topic", { timeout }, async () => {
  for (const [name, giveUpAfter] of [["chat.expired", 300], ["no-stream", 600_000]] as const) {
    await assert.rejects(new Client(server.url, { giveUpAfter }).readTopic(name, { follow: true }).next(), { code: "unknown-topic" });
  }
});

test("workers return at the end", async () => {
  const [log, name] = [client(), await topic("workers", upTo(30), { partitions: 3 })];
  const [seen, options] = [new Set<unknown>(), { ...stoppable(), workers: 4 }];
  await log.work(name, "c", ({ value }) => seen.add(value) && value === 29 && log.closeTopic(name), options);
  assert.deepEqual([seen, options.signal.aborted], [new Set(upTo(30)), false]);
});

test("a ticket opens one path", async (t) => {
  const { url, prepared: token } = await ownServer(t, [], (own) => own.token("admin"));
  const log = new Client(url, { ...quiet, token });
  await log.createTopic("t");
  const statuses = ({ ticket }: { ticket: string }) =>
    Promise.all(["", "/partitions/0"].map(async (part) => (await fetch(`${url}/topics/t${part}/records?ticket=${ticket}`)).status));
  assert.deepEqual(await statuses(await log.createTicket("t", { ttlMs: 86_400_000 })), [200, 401]);
  assert.deepEqual(await statuses(await log.createTicket("t", { partition: 0 })), [401, 200]);
  await assert.rejects(log.createTicket("t", { ttlMs: 1 }), { code: "invalid-argument" });
});

test("a ticket opens a Durable Stream", async (t) => {
  const { url, prepared: token } = await ownServer(t, ["--durable-streams"], (own) => own.token("admin"));
  const log = new Client(url, { ...quiet, token });
  for (const stream of ["chat/17", "user:anna@shop/zoë 😀", "100%25"]) {
    const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
    await fetch(`${url}/v1/stream/${stream}`, { method: "PUT", headers, body: '["hello"]' });
    for (const given of [stream, `/v1/stream/${stream}`]) {
      const { ticket } = await log.createDurableTicket(given, { ttlMs: 60_000 });
      assert.deepEqual(await (await fetch(`${url}/v1/stream/${stream}?offset=-1&ticket=${ticket}`)).json(), ["hello"]);
      assert.equal((await fetch(`${url}/v1/stream/${stream}0?offset=-1&ticket=${ticket}`)).status, 401);
    }
  }
});

test("the README's writer closes a whole answer, and no other", async () => {
  const [, code = ""] = /## Streams.*?```ts\n(.*?)```/s.exec(readFileSync("README.md", "utf8")) ?? [];
  const log = client();
  async function write(name: string) {
    const input = code.replace("http://127.0.0.1:8080", server.url).replaceAll('"answer"', `"${name}"`);
    const { stderr } = spawnSync(process.execPath, ["--input-type=module"], { input, encoding: "utf8" });
    return [/too-large|topic-closed/.exec(stderr)?.[0] ?? stderr, (await log.describeTopic(name)).closedAt !== undefined];
  }
  assert.deepEqual(await write("whole"), ["", true]);
  assert.equal((await valuesOf(log.read("whole"))).join(""), "Each of these words arrives once. ");
  assert.deepEqual(await write("whole"), ["topic-closed", true]);
  assert.deepEqual(await write(await topic("gap", [], { maxBatchBytes: 7 })), ["too-large", false]);
});
