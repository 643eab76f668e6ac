// Dead letters, the story of a record, and erasing.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "oncelog";
import { all, harness, ownServer, stoppable, upTo } from "./harness.js";

const { server, client, request, topic } = harness("--push-allow", "127.0.0.1/32");

/** Gives up every record before "last". */
async function bury(name: string, deadLetterTopic: string): Promise<void> {
  const options = { ...stoppable(), deadLetterTopic, maxAttempts: 1 };
  await client().append(name, "last");
  await client().work(name, "c", ({ value }) => (value === "last" ? options.stop() : Promise.reject(new Error("no"))), options);
}

const openOffsets = async (name: string) => (await client().listDeadLetters(name, "c")).items.map(({ offset }) => offset);

test("dead letters are listed and dismissed", async () => {
  const [log, name, idempotencyKey] = [client(), await topic("listed", [0, 1]), "müller\n".repeat(50)];
  await log.append(name, 2, { idempotencyKey });
  await bury(name, await topic("listed-dead"));
  assert.deepEqual(await openOffsets(name), [0, 1, 2]);
  const story = await log.story(name, { idempotencyKey });
  assert.deepEqual([story.offset, story.consumers[0]?.state], [2, "dead-letter"]);
  const [letter] = (await log.listDeadLetters(name, "c")).items;
  assert.ok(letter);
  assert.deepEqual(await log.dismissDeadLetter(name, "c", letter), { dismissed: 1 });
  assert.equal((await log.story(name, letter)).consumers[0]?.state, "dismissed");
  assert.deepEqual(await log.dismissAllDeadLetters(name, "c"), { dismissed: 2 });
  assert.deepEqual(await openOffsets(name), []);
});

test("a field that the server lacks makes no dead letter", async () => {
  const [name, results, deadLetterTopic] = [await topic("newer", [0, 1]), await topic("newer-results"), await topic("newer-dead")];
  await client().closeTopic(name);
  const addField: typeof fetch = (url, init) =>
    fetch(url, { ...init, body: init?.body?.toString().replace('"valueText":"result"', '"newField":1,$&') ?? null });

  const options = { ...stoppable(), deadLetterTopic, maxAttempts: 1 };
  const transform = new Client(server.url, { fetch: addField }).transform(name, "c", (_, tx) => tx.send(results, "result"), options);

  await assert.rejects(transform, { code: "malformed-request" });
  assert.deepEqual(await all(client().read(deadLetterTopic)), []);
});

test("the dead letters of one record key are listed and dismissed", async () => {
  const [log, name] = [client(), await topic("by-key")];
  for (const key of ["a&b", "ben", "a&b"]) await log.append(name, 1, { key });
  await bury(name, await topic("by-key-dead"));
  assert.deepEqual((await log.listDeadLetters(name, "c", { key: "a&b" })).items.map(({ offset }) => offset), [0, 2]);
  await assert.rejects(log.dismissAllDeadLetters(name, "c", {} as { key: string }), { code: "malformed-request" });
  assert.deepEqual(await log.dismissAllDeadLetters(name, "c", { key: "a&b" }), { dismissed: 2 });
  assert.deepEqual(await openOffsets(name), [1]);
});

test("a letter always fits", async () => {
  const [log, name, dead] = [client(), await topic("fits"), await topic("fits-dead", [], { maxBatchBytes: 500 })];
  await log.append(name, "x".repeat(490), { key: "anna", headers: { trace: "1" } });
  await log.append(name, "small", { key: "ben", headers: upTo(64).map((n) => [`h${n}`, ""] as const) });
  await log.append(name, "small", { key: "x".repeat(490) });
  await bury(name, dead);
  const letters = await all(log.read<Uint8Array>(dead));
  assert.deepEqual(letters.map(({ key, value }) => [key, value.length]), [["anna", 0], ["ben", 0], [null, 0]]);
  const added = { "oncelog-origin": `${name}/0/0`, "oncelog-error": "Error: no", "oncelog-consumer": "c", "oncelog-omitted": "true" };
  assert.deepEqual(letters[0]?.headers, Object.entries(added));
  assert.deepEqual(await openOffsets(name), [0, 1, 2]);
});

test("a push's letter is resent under its first id", { timeout: 60_000 }, async () => {
  const [log, outbox, deadLetterTopic] = [client(), await topic("outbox", [{ n: 1 }]), await topic("outbox-dead")];
  const inbox = await topic("inbox", [], { maxBatchBytes: 1 }); // its 413 is a failure that counts
  const secrets = ["whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUgb2YgYSB0ZXN0"];
  await log.setSource(inbox, { preset: "standard", secrets });
  await log.setPush(outbox, "c", { url: `${server.url}/hooks/${inbox}`, secrets, deadLetterTopic, maxAttempts: 1 });
  while ((await openOffsets(outbox)).length === 0) await sleep(50);
  const [letter] = (await log.listDeadLetters(outbox, "c")).items;
  assert.ok(letter?.id);
  assert.equal((await log.resend(outbox, "c", letter)).result, "failed");
  await request("PATCH", `/topics/${inbox}`, '{"maxBatchBytes":1000}');
  assert.equal((await log.resend(outbox, "c", letter)).result, "accepted");
  assert.deepEqual([await openOffsets(outbox), (await log.story(inbox, { eventId: letter.id })).offset], [[], 0]);
});

test("readers and workers skip holes", async () => {
  const [log, name] = [client(), await topic("holes", upTo(10))];
  const reader = log.readTopic(name);
  for await (const { value } of reader) if (value === 2) break;
  assert.deepEqual(await log.erase(name, 0, new Set([0, 2, 3, 5, 8, 9])), { erased: 6 });
  assert.deepEqual(await log.erase(name, 0, [2, 3]), { erased: 0 });
  assert.deepEqual((await all(log.read(name))).map(({ value }) => value), [1, 4, 6, 7]);
  assert.deepEqual((await all(log.readTopic(name, { cursor: reader.cursor }))).map(({ value }) => value), [4, 6, 7]);
  await log.closeTopic(name);
  const [seen, options] = [[] as unknown[], { ...stoppable(), maxRecords: 2 }];
  await log.work(name, "c", ({ value }) => seen.push(value), options);
  assert.deepEqual([seen, options.signal.aborted], [[1, 4, 6, 7], false]);
});

test("a worker warns at its start if it cannot write dead letters", async (t) => {
  const { url, prepared } = await ownServer(t, [], (own) => ["admin", "consume", "produce,consume"].map((scope) => own.token(scope)));
  const [admin, reader, writer] = prepared.map((token) => new Client(url, { token })) as [Client, Client, Client];
  for (const name of ["t", "dead"]) await admin.createTopic(name);
  await admin.append("t", 1);
  await admin.closeTopic("t");
  const warn = t.mock.method(console, "warn", () => {});
  async function warnings(log: Client, consumer: string): Promise<string> {
    const seen: unknown[] = [];
    warn.mock.resetCalls();
    await log.work("t", consumer, ({ value }) => seen.push(value), { deadLetterTopic: "dead" });
    assert.deepEqual(seen, [1]);
    return warn.mock.calls.map((call) => call.arguments[0]).join();
  }
  assert.match(await warnings(reader, "a"), /cannot write to the topic dead: .*produce/);
  assert.equal(await warnings(writer, "b"), "");
  assert.deepEqual(await all(admin.read("dead")), []);
  await admin.closeTopic("dead");
  assert.match(await warnings(writer, "c"), /the topic is closed/);
});
