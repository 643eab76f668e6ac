import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { components, StoredRecord, Transaction } from "oncelog";
import { all, harness, stoppable, upTo } from "./harness.js";

const { server, client, request, values, topic, faulty } = harness();

/** Returns the committed position and the holder of each partition. */
async function positions(name: string) {
  const consumer: Partial<components["schemas"]["Consumer"]> = await (await fetch(`${server.url}/topics/${name}/consumers/c`)).json();
  return (consumer.partitions ?? []).map(({ nextOffset, holder }) => [nextOffset, holder]);
}

test("Ctrl-C releases the partition, and still ends a program that has more to do", async () => {
  const name = await topic("interrupt", upTo(10));
  const program = `import { Client } from "oncelog";
    setInterval(() => {}, 1000);
    const interrupt = () => new Promise((wake) => { process.kill(process.pid, "SIGINT"); setTimeout(wake, 500) });
    await new Client("${server.url}").work("${name}", "c", ({ value }) => value === 4 && interrupt());`;
  const [, signal] = await once(spawn(process.execPath, ["--input-type=module", "-e", program], { stdio: "inherit" }), "exit");
  assert.deepEqual([signal, await positions(name)], ["SIGINT", [[5, null]]]);
});

test("a new consumer can start at the end", async () => {
  const name = await topic("latest", ["old"]);
  const options = { ...stoppable(), from: "latest", workers: 2 } as const;
  const seen: unknown[] = [];
  const working = client().work(name, "c", ({ value }) => seen.push(value) && options.stop(), options);
  while ((await positions(name)).length === 0) await sleep(20);
  await client().send(name, "new");
  await working;
  assert.deepEqual(seen, ["new"]);
});

test("dead letters are copies, byte for byte", async () => {
  const [name, dead, out] = [await topic("letters"), await topic("dead"), await topic("letters-out", [], { maxBatchBytes: 100 })];
  const log = client();
  await request("POST", `/topics/${name}/records`, '{ "a" : 1.0 }');
  await request("POST", `/topics/${name}/records`, "<a/>", "application/xml");
  for (const value of ["text", null, "large", "last"]) await log.append(name, value, { key: new Uint8Array([255]), headers: { trace: "1" } });
  const options = { ...stoppable(), deadLetterTopic: dead, maxAttempts: 2, retryDelayMs: 0 };
  const attempts = [0, 0, 0, 0, 0, 0];
  const handle = ({ offset, value }: StoredRecord, tx: Transaction) => {
    attempts[offset] = Number(attempts[offset]) + 1;
    tx.send(out, value === "large" ? "x".repeat(200) : offset);
    if (offset < 4) throw new Error("no\ud83d");
    if (value === "last" && attempts[4] === 2) options.stop();
  };
  await log.transform(name, "c", handle, options);
  const [originals, letters] = [await all(log.read(name, { raw: true })), await all(log.read(dead, { raw: true }))];
  const content = ({ key, value, raw, contentType }: StoredRecord) => [key, value, raw, contentType];
  assert.deepEqual(letters.map(content), originals.slice(0, 5).map(content));
  assert.deepEqual(letters[2]?.headers, [["trace", "1"], ["oncelog-origin", `${name}/0/2`], ["oncelog-error", "Error: no?"], ["oncelog-consumer", "c"]]);
  assert.deepEqual([attempts.slice(0, 5), await values(out)], [[2, 2, 2, 2, 2], [5]]);
});

test("a fenced worker drops its results", async () => {
  const [name, out] = [await topic("fenced", [0, 1]), await topic("fenced-out")];
  const reports: string[] = [];
  const options = { ...stoppable(), maxRecords: 1, onLeaseLost: (_: number, { message }: Error) => reports.push(message) };
  const handle = async ({ value }: StoredRecord, tx: Transaction) => {
    tx.send(out, value);
    if (value === 0) await request("PUT", `/topics/${name}/consumers/c/partitions/0`, '{"nextOffset":1}');
    else options.stop();
  };
  await client().transform(name, "c", handle, options);
  assert.deepEqual(await values(out), [1]);
  assert.match(String(reports), /^[^(]*\(consumer-fenced\)$/);
});

test("many workers and requests leave one listener on a signal", async () => {
  const name = await topic("listeners", upTo(12), { partitions: 12 });
  const options = { ...stoppable(), workers: 12 };
  await Promise.all(upTo(12).map(() => all(client().readTopic(name, { signal: options.signal }))));
  const seen: unknown[] = [];
  await client().work(name, "c", ({ value }) => seen.push(value) === 12 && options.stop(), options);
  assert.deepEqual([seen.length, getEventListeners(options.signal, "abort").length], [12, 1]);
});

test("results are stored once, in small transactions and with lost answers", async (t) => {
  const [name, out] = [await topic("once", upTo(40)), await topic("once-out", [], { maxBatchBytes: 1000 })];
  const log = await faulty(t, "pass", "pass", "lost answer", "pass", "pass");
  const options = stoppable();
  const working = log.transform(name, "c", ({ value }, tx) => tx.send(out, String(value).padStart(90)), options);
  while (String(await positions(name)) !== "40," && !options.signal.aborted) await sleep(20);
  options.stop();
  await working;
  assert.deepEqual((await values(out)).map(Number), upTo(40));
});

test("bad input loses nothing", async () => {
  const [name, out] = [await topic("bad", ["a", "b", "x".repeat(200), "c"]), await topic("bad-out", [], { maxBatchBytes: 100 })];
  await assert.rejects(client().work("nowhere", "c", () => {}), { code: "unknown-topic" });
  await assert.rejects(client().work(name, "c", () => {}, { deadLetterTopic: "nowhere" }), { code: "unknown-topic" });
  await assert.rejects(client().transform(name, "c", ({ value }, tx) => tx.send(out, value), stoppable()), { code: "too-large" });
  assert.deepEqual([await values(out), await positions(name)], [["a", "b"], [[2, null]]]);
});

test("a consumer is marked as scheduled", async () => {
  const [log, name] = [client(), await topic("scheduled")];
  await request("PUT", `/topics/${name}/consumers/c/partitions/0`, '{"nextOffset":0}');
  assert.equal((await log.setScheduled(name, "c", true)).scheduled, true);
  assert.ok(!(await log.setScheduled(name, "c", false)).scheduled);
});

test("a refused send repeats only the call that has made it", async (t) => {
  t.mock.method(console, "warn", () => {});
  const [log, name] = [client(), await topic("refused-send", upTo(20))];
  const [results, closed, deadLetterTopic] = [await topic("refused-send-results"), await topic("refused-send-closed"), await topic("refused-send-dead")];
  for (const each of [name, closed]) await log.closeTopic(each);

  const options = { ...stoppable(), deadLetterTopic, maxAttempts: 2, retryDelayMs: 1 };
  await log.work(name, "c", ({ value }) => log.send(value === 3 ? closed : results, value), options);

  assert.deepEqual([await values(results), await values(deadLetterTopic)], [upTo(20).filter((n) => n !== 3), [3]]);
});
