// Single records, transactions, reads of a topic, admin calls, and input as people bring it.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client, type OncelogError, type ReadTopicOptions, type Transaction } from "oncelog";
import { all, bytes, harness, ownServer, quiet, upTo } from "./harness.js";

const { server, client, request, values, topic, faulty } = harness("--max-body-bytes", "48MiB");

test("append stores a record once", async (t) => {
  const name = await topic("append", [], { partitions: 3 });
  const once = { idempotencyKey: "a" };
  const { partition } = await (await faulty(t, "lost answer", "pass")).append(name, { n: 1 }, once);
  assert.deepEqual(await client().append(name, { n: 1 }, once), { partition, offset: 0, duplicate: true, uncompared: false });
  await assert.rejects(client().append(name, { n: 2 }, once), { code: "key-reused" });
  assert.deepEqual(await values(name), [{ n: 1 }]);
});

test("an idempotency key is any text", async () => {
  const name = await topic("keys");
  const keys = ["order 17", " order 17 ", '"order 17"', "müller-🚲", "two\nlines", "x".repeat(255), "x".repeat(999), "\ud83d", "\ud83e"];
  for (const duplicate of [false, true]) {
    for (const [offset, idempotencyKey] of keys.entries()) {
      assert.deepEqual(await client().append(name, 1, { idempotencyKey }), { partition: 0, offset, duplicate, uncompared: false });
    }
  }
  for (const key of ["müller-🚲", "x".repeat(999)]) {
    assert.equal((await (await fetch(`${server.url}/topics/${name}/keys/${key}`)).json()).offset, keys.indexOf(key));
  }
});

test("each value has an idempotency key of its own", async () => {
  const [log, name] = [client(), await topic("each", [], { partitions: 2 })];
  const list = upTo(4).map((id) => ({ id, large: 2n ** 64n }));
  assert.equal((await log.appendEach(name, list.slice(0, 2), { idempotencyKeyFrom: "/id", partition: 1, key: "a&b" })).count, 2);
  const again = await log.appendEach(name, new Set(list), { idempotencyKeyFrom: "each:/id", partition: 1, key: "a&b" });
  assert.deepEqual(again, { partition: 1, offset: 2, count: 2, duplicates: 2, uncompared: 0 });
  const stored = await all(log.read(name, { partition: 1, offset: 2 }));
  assert.deepEqual(stored.map(({ key, value }) => [key, value]), [["a&b", list[2]], ["a&b", list[3]]]);
  assert.equal((await log.appendEach(name, ["a", [1], "a"], { idempotencyKeyFrom: "digest" })).duplicates, 1);
  assert.equal((await log.appendEach(name, [], { idempotencyKeyFrom: "/id" })).count, 0);
  for (const wrong of [[{ id: 9 }, { name: "no id" }], [bytes("bytes")], "text"]) {
    await assert.rejects(log.appendEach(name, wrong, { idempotencyKeyFrom: "/id" }), { code: "malformed-request" });
  }
  assert.equal((await values(name)).length, 6);
});

test("a value that differs from the record with its idempotency key is refused, unless the call is unchecked", async () => {
  const [log, name, byId] = [client(), await topic("corrected"), { idempotencyKeyFrom: "/id" }];
  await log.appendEach(name, [{ id: 1 }, { id: 2 }, { id: 3 }], byId);
  const corrected = [{ id: 1 }, { id: 2, isPaid: true }, { id: 4 }, { id: 3, isPaid: true }];

  const error: OncelogError = await log.appendEach(name, corrected, byId).catch((thrown) => thrown);

  assert.deepEqual([error.code, error.refusedIndexes, error.problem?.refused], ["key-reused", [1, 3], 2]);
  assert.deepEqual(error.others, { partition: 0, offset: 3, count: 1, duplicates: 1, uncompared: 0 });
  await assert.rejects(log.appendEach(name, [{ id: 1, isPaid: true }], byId), { refusedIndexes: [0], outcome: "not-applied" });
  assert.equal((await log.appendEach(name, corrected, { ...byId, unchecked: true })).duplicates, 4);
  assert.deepEqual(await values(name), [1, 2, 3, 4].map((id) => ({ id })));
});

test("a value whose original is erased counts as a duplicate that was not compared", async () => {
  const [log, name, byId] = [client(), await topic("uncompared"), { idempotencyKeyFrom: "/id" }];
  await log.appendEach(name, [{ id: 1 }, { id: 2 }], byId);
  await log.erase(name, 0, [0]);

  const { duplicates, uncompared } = await log.appendEach(name, [{ id: 1, isPaid: true }, { id: 2 }], byId);

  assert.deepEqual([duplicates, uncompared], [2, 1]);
});

test("an acknowledgement says if its duplicate was not compared", async () => {
  const notComparing: typeof fetch = async (url, init) => {
    const response = await fetch(url, init);
    return new Response((await response.text()).replaceAll('"duplicate":false', '"duplicate":true,"uncompared":1'), response);
  };
  const [log, name] = [new Client(server.url, { fetch: notComparing }), await topic("uncompared-acks")];

  const acks = [await log.send(name, 1), await log.append(name, 2), ...(await log.transaction((tx) => tx.send(name, 3)))];

  assert.deepEqual(acks.map(({ uncompared }) => uncompared), [true, true, true]);
});

test("an idempotency key may consist of several fields", async () => {
  const [log, name] = [client(), await topic("each-of-two")];
  const orders = ["a1", "b1", "a2", "a1"].map(([tenant, order]) => ({ tenant, order }));

  await log.appendEach(name, orders, { idempotencyKeyFrom: ["/tenant", "each:/order"] });
  for (const wrong of [[], ["/tenant", 1], undefined]) {
    await assert.rejects(log.appendEach(name, orders, { idempotencyKeyFrom: wrong as string[] }), /idempotencyKeyFrom must be/);
  }

  assert.deepEqual(await values(name), orders.slice(0, 3));
});

test("a transaction stores all or nothing, once", async (t) => {
  const [a, b] = [await topic("tx-a"), await topic("tx-b")];
  let ended: Transaction | undefined;
  const fill = (tx: Transaction) => {
    tx.send(a, 1);
    tx.send(b, 2);
    tx.send(a, 3);
    ended = tx;
  };
  for (const log of [await faulty(t, "lost answer", "pass"), client()]) {
    const acks = await log.transaction(fill, { idempotencyKey: "once" });
    assert.deepEqual(acks, [0, 0, 1].map((offset) => ({ partition: 0, offset, duplicate: true, uncompared: false })));
  }
  assert.throws(() => ended?.send(a, "too late"), /has ended/);
  const failing = (tx: Transaction) => {
    fill(tx);
    tx.send("nowhere", 4);
  };
  await assert.rejects(client().transaction(failing), { code: "unknown-topic" });
  assert.deepEqual([await values(a), await values(b)], [[1, 3], [2]]);
});

test("what JSON would lose is refused, also nested", async () => {
  const name = await topic("lossy");
  const log = client();
  const refused = { name: "TypeError", code: "malformed-request" };
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const odd = [new Blob(["a"]), new Map([[1, 2]]), new Set([1]), new Headers({ a: "b" }), NaN, new Date(NaN), Promise.resolve(), new Error("a"), /a/, cycle];
  for (const part of odd) for (const value of [part, { a: [part] }, { a: part }]) await assert.rejects(log.send(name, value), refused);
  for (const value of [undefined, [() => {}], { a: new Uint8Array(1) }]) await assert.rejects(log.send(name, value), refused);
  await assert.rejects(log.send(name, 1, { timestamp: new Date(NaN) }), refused);
  await log.send(name, { at: new Date(0), absent: undefined }, { headers: new Headers({ a: "b" }), key: null });
  const stored = (await all(log.read(name))).map(({ value, headers }) => [value, headers]);
  assert.deepEqual(stored, [[{ at: "1970-01-01T00:00:00.000Z" }, [["a", "b"]]]]);
});

test("integers are not rounded", async () => {
  const sent = [{ id: 820982911946154508n, low: [-(2n ** 53n)], safe: 2 ** 53 - 1, text: '\\": 820982911946154508', big: 1e300 }, 2n ** 70n];
  const name = await topic("integers", [...sent, 2 ** 60, 13n]);
  await request("POST", `/topics/${name}/records`, "[1234567890123456789.5, 0.1234567890123456789]");
  assert.deepEqual(await values(name), [...sent, 2n ** 60n, 13, JSON.parse("[1234567890123456789.5, 0.1234567890123456789]")]);
});

test("half an emoji", async () => {
  const sent = [{ cut: "a\ud83d", id: 2n ** 64n }, "a\ud83d", "\\ud83d", "🚲"];
  assert.deepEqual(await values(await topic("emoji", sent)), sent);
});

test("the largest record", async () => {
  const value = Buffer.alloc(32 << 20, "\x00\xffab", "latin1");
  const [read] = await values(await topic("large", [value], { maxBatchBytes: 32 << 20 }));
  assert(value.equals(read as Uint8Array));
});

test("bytes and media type", async () => {
  const name = await topic("raw", ["text", new Uint8Array([255]), null]);
  await request("POST", `/topics/${name}/records`, '{ "a" : 1.0 }\n');
  await request("POST", `/topics/${name}/records`, "<a/>", "application/xml");
  for (const reader of [client().read(name, { raw: true }), client().readTopic(name, { raw: true })]) {
    assert.deepEqual((await all(reader)).map(({ value, raw, contentType }) => [value, raw, contentType]), [
      ["text", bytes("text"), "text/plain; charset=utf-8"],
      [new Uint8Array([255]), new Uint8Array([255]), "application/octet-stream"],
      [null, undefined, undefined],
      [{ a: 1 }, bytes('{ "a" : 1.0 }\n'), "application/json"],
      [bytes("<a/>"), bytes("<a/>"), "application/xml"],
    ]);
  }
});

test("a cursor continues with the next record", async () => {
  const name = await topic("cursor", upTo(2500), { partitions: 3 });
  const seen: number[] = [];
  let cursor: string | undefined;
  for (let left of [1, 1, 7, 400, 999, 3, 2000, 1]) {
    const reader = client().readTopic<number>(name, { cursor });
    for await (const { value } of reader) {
      seen.push(value);
      if (--left === 0) break;
    }
    cursor = reader.cursor;
  }
  const byPartition = (a: number, b: number) => (a % 3) - (b % 3);
  assert.deepEqual(seen.sort(byPartition), upTo(2500).sort(byPartition));
  assert.doesNotMatch(String(cursor), /~/);
});

test("starts and record keys", async () => {
  const name = await topic("starts", upTo(6), { partitions: 2 });
  const keys = ["a&b c", "müller"];
  const read = async (options: ReadTopicOptions) => (await all(client().readTopic(name, options))).map(({ value }) => value);
  for (const key of keys) await client().append(name, key, { key });
  for (const key of keys) assert.deepEqual(await read({ key }), [key]);
  const starts = [-1, "latest", new Date(2020, 0), new Date(2200, 0)] as const;
  assert.deepEqual(await Promise.all(starts.map(async (from) => (await read({ from })).length)), [2, 0, 8, 0]);
});

test("topics are created, described, listed and deleted", async () => {
  const log = client();
  const name = await topic("admin", [], { partitions: 2, retentionMs: 5000 });
  assert.equal((await log.createTopic(name)).partitions, 2);
  await assert.rejects(log.createTopic(name, { partitions: 3 }), { code: "topic-exists" });
  assert.equal((await log.describeTopic(name)).retentionMs, 5000);
  assert.deepEqual((await log.listTopics({ search: name })).map((about) => about.name), [name]);
  await log.deleteTopic(name);
  await assert.rejects(log.deleteTopic(name), { code: "unknown-topic" });
  await assert.rejects(log.describeTopic(".."), { code: "malformed-request" });
});

test("the first append creates the topic", async (t) => {
  const { url } = await ownServer(t, ["--auto-create-topics", "12"]);
  const log = new Client(url, { producer: "importer" });
  const ack = { partition: 9, offset: 0, duplicate: false, uncompared: false };
  assert.deepEqual(await new Client(url).send("sent", 1, { key: "100:48069" }), ack);
  assert.deepEqual(await log.append("appended", 1, { key: "100:48069" }), ack);
  assert.equal((await log.place("imported")).nextSeq, 0);
  assert.equal((await log.send("imported", 1)).offset, 0);
});

test("a push to a source", { timeout: 60_000 }, async (t) => {
  const { url } = await ownServer(t, ["--push-allow", "127.0.0.1/32"]);
  const log = new Client(url);
  const secrets = ["whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUgb2YgYSB0ZXN0"];
  for (const name of ["outbox", "inbox"]) await log.createTopic(name);
  await log.setSource("inbox", { preset: "standard", secrets });
  assert.equal((await log.describeSource("inbox")).secretCount, 1);
  await log.setPush("outbox", "c", { url: `${url}/hooks/inbox`, secrets, timeoutMs: 20_000, rate: 20 });
  assert.equal((await log.pausePush("outbox", "c")).paused, true);
  assert.equal((await log.resumePush("outbox", "c")).paused, false);
  const described = await log.describePush("outbox", "c");
  const updated = await log.updatePush("outbox", "c", { concurrency: 4, rate: null, timeoutMs: undefined, headers: { "X-Old": null } });
  assert.deepEqual([described, updated].map(({ timeoutMs, rate, concurrency }) => [timeoutMs, rate, concurrency]), [[20_000, 20, 1], [20_000, 0, 4]]);
  assert.equal((await log.updateSource("inbox", { keyFrom: "body:/n" })).secretCount, 1);
  assert.equal((await log.describeSource("inbox")).keyFrom, "body:/n");
  await log.updateSource("inbox", { keyFrom: null });
  await log.append("outbox", { n: 1 });
  const { value: event } = await log.readTopic("inbox", { follow: true, signal: t.signal }).next();
  assert.deepEqual([event?.value, (await log.findEvent("inbox", String(event?.key))).offset], [{ n: 1 }, 0]);
  await log.deletePush("outbox", "c");
  await log.deleteSource("inbox");
  await assert.rejects(log.describePush("outbox", "c"), { code: "unknown-push" });
  await assert.rejects(log.describeSource("inbox"), { code: "unknown-source" });
});

test("tokens: from files, and with the wrong scope", async (t) => {
  const { url, prepared } = await ownServer(t, [], (own) => ({ admin: own.token("admin"), consume: own.token("consume") }));
  await new Client(url, { token: prepared.admin }).createTopic("t");
  await new Client(url, { token: prepared.admin }).append("t", 1);
  const file = `\ufeff${prepared.consume}\r\n\r\n`;
  for (const token of [file, Buffer.from(file), Buffer.from(file, "utf16le"), Buffer.from(file, "utf16le").swap16()]) {
    const log = new Client(url, { token });
    await assert.rejects(log.append("t", 2), { code: "forbidden" });
    await assert.rejects(log.transform("t", "c", (_, tx) => tx.send("t", 2)), { code: "forbidden" });
    assert.equal((await all(log.read("t"))).length, 1);
  }
});

test("a redirect is not followed, and a password is not shown", async (t) => {
  const paths: unknown[] = [];
  const proxy = http.createServer((request, response) => {
    paths.push(request.url, request.headers.authorization);
    response.writeHead(301, { Location: "/elsewhere" }).end();
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  const hidesPassword = (cause: RegExp) => (error: unknown) => cause.test(String(error)) && !inspect(error).includes("secret");
  const url = `http://x:secret@127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await assert.rejects(new Client(url).send("t", 1), hidesPassword(/redirect/));
  assert.deepEqual(paths, ["/topics/t", `Basic ${btoa("x:secret")}`]);
  const down = { ...quiet, giveUpAfter: 0, fetch: () => Promise.reject(new TypeError("refused")) };
  await assert.rejects(new Client(url, down).send("t", 1), hidesPassword(/unreachable/));
  assert.throws(() => new Client("http://x:secret@host:port"), hidesPassword(/not valid/));
});

test("a URL and a token as .env files have them", async (t) => {
  const { url, prepared: token } = await ownServer(t, [], (own) => own.token("admin"));
  const forms = [`"${token}"`, ` '${token}'\r\n`, `ONCELOG_TOKEN=${token}`, `# shop\r\n\r\nexport TOKEN="${token}" # until May\r\n`];
  for (const form of forms) assert.deepEqual(await new Client(` "${url}"\n`, { token: form }).listTopics(), []);
  assert.throws(() => new Client(url, { token: `OLD=${token}\nNEW=${token}` }), /line break/);
  const warn = t.mock.method(console, "warn", () => {});
  const sent = t.mock.fn(fetch);
  for (const foreign of ['""', '"secret"', "NAME=secret"]) {
    await assert.rejects(new Client(url, { token: foreign, fetch: sent }).listTopics(), { code: "unauthenticated" });
  }
  const headers = sent.mock.calls.map((call) => new Headers(call.arguments[1]?.headers).get("Authorization"));
  assert.deepEqual([headers, warn.mock.callCount()], [[null, 'Bearer "secret"', "Bearer NAME=secret"], 2]);
});

test("https to an http port fails at once", async () => {
  const log = new Client(server.url.replace("http", "https"), { onRetry: assert.ifError });
  await assert.rejects(log.listTopics(), { code: "unreachable", retryable: false, outcome: "not-applied" });
});
