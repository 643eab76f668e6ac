import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { after, before, test, type TestContext } from "node:test";
import { Client, OncelogError, type components } from "oncelog";
import { line, Server, type Fate } from "./faults.js";

const server = new Server();
before(() => server.start());
after(() => server.close());

const quiet = { onRetry: () => {} };

async function topic(name: string, partitions = 1, maxBatchBytes?: number): Promise<string> {
  const body = JSON.stringify({ partitions, maxBatchBytes });
  const answer = await fetch(`${server.url}/topics/${name}`, { method: "PUT", headers: { "Content-Type": "application/json" }, body });
  assert(answer.ok);
  return name;
}

async function values(name: string, partition = 0): Promise<unknown[]> {
  const all = [];
  for await (const record of new Client(server.url).read(name, { partition })) all.push(record.value);
  return all;
}

const upTo = (n: number) => Array.from({ length: n }, (_, i) => i);

async function faulty(t: TestContext, ...fates: Fate[]): Promise<string> {
  const { url, close } = await line(server, ...fates);
  t.after(close);
  return url;
}

test("what is sent is read", async () => {
  const name = await topic("values");
  const log = new Client(server.url);
  const sent = ["text", new Uint8Array([255, 0]), { a: [1, 2.5, null] }, 17, null, "", new Uint8Array()];
  const options = { key: new Uint8Array([254]), headers: { trace: "1" }, timestamp: new Date(1767323045678) };
  const acks = await Promise.all(sent.map((value) => log.send(name, value, options)));
  assert.deepEqual(acks.at(-1), { partition: 0, offset: 6, duplicate: false, uncompared: false });
  assert.deepEqual(await values(name), sent);
  for await (const record of log.read<string>(name, { offset: -7 })) {
    const { key, headers, timestamp } = options;
    assert.deepEqual(record, { partition: 0, offset: 0, timestamp, key, value: "text", headers: Object.entries(headers) });
    break;
  }
});

test("what JSON cannot express is not changed silently", async () => {
  const name = await topic("odd");
  const log = new Client(server.url);
  const bytes = new Uint8Array([1, 2, 3]);
  for (const value of [bytes.buffer, new DataView(bytes.buffer, 1)]) await log.send(name, value);
  for (const value of [NaN, Infinity]) await assert.rejects(log.send(name, value), TypeError);
  assert.deepEqual(await values(name), [bytes, bytes.slice(1)]);
});

test("following goes on until it is told to stop", async () => {
  const name = await topic("follow");
  const log = new Client(server.url);
  const stop = new AbortController();
  const seen: unknown[] = [];
  await log.send(name, 0);
  await assert.rejects(async () => {
    for await (const { value } of log.read<number>(name, { follow: true, signal: stop.signal })) {
      seen.push(value);
      if (value < 3) await log.send(name, value + 1);
      else stop.abort();
    }
  }, { name: "AbortError" });
  assert.deepEqual(seen, upTo(4));
});

test("following notices that the topic was created again", async () => {
  const name = await topic("again");
  await new Client(server.url).send(name, "old");
  const following = new Client(server.url).read(name, { follow: true });
  assert.equal((await following.next()).value?.value, "old");
  await fetch(`${server.url}/topics/${name}`, { method: "DELETE" });
  await topic(name);
  for (const value of ["skipped", "new"]) await new Client(server.url).send(name, value);
  await assert.rejects(following.next(), { code: "position-lost" });
});

test("an answer may take longer than the timeout, as long as it keeps arriving", async (t) => {
  const name = await topic("slow");
  await new Client(server.url).send(name, "x".repeat(100));
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const slow: typeof fetch = async (url, init) => {
    const answer = await fetch(url, init);
    const parts = (await answer.text()).match(/.{1,40}/gs)!;
    const body = new ReadableStream({
      pull(line) {
        t.mock.timers.tick(10_000);
        const part = parts.shift();
        if (init!.signal!.aborted) line.error(init!.signal!.reason);
        else if (part === undefined) line.close();
        else line.enqueue(new TextEncoder().encode(part));
      },
    });
    return new Response(body, answer);
  };
  const log = new Client(server.url, { ...quiet, fetch: slow, giveUpAfter: 0 });
  for await (const { value } of log.read(name, { partition: 0 })) assert.equal(value, "x".repeat(100));
});

test("following from the end skips nothing if the answer to the first wait is lost", async () => {
  const name = await topic("latest");
  const log = new Client(server.url);
  await log.send(name, "old");
  let lost = false;
  const loseOne: typeof fetch = async (url, init) => {
    if (lost || !/waitMs=[^0]/.test(String(url))) return fetch(url, init);
    lost = true;
    await log.send(name, "first");
    throw new TypeError("reset");
  };
  const reader = new Client(server.url, { ...quiet, fetch: loseOne });
  const signal = AbortSignal.timeout(10_000);
  for await (const { value } of reader.read(name, { offset: "latest", follow: true, signal })) {
    assert.equal(value, "first");
    break;
  }
});

test("each record once and in order, whatever becomes of requests and answers", async (t) => {
  const name = await topic("faults", 2);
  const faults: Fate[] = ["lost answer", "503 before", "503 after", "reset", "half an answer"];
  const log = new Client(await faulty(t, ...faults.flatMap((fate): Fate[] => [fate, "pass"])), quiet);
  const acks = [];
  for (let round = 0; round < 15; round++) {
    acks.push(...(await Promise.all(upTo(20).map((i) => log.send(name, 20 * round + i, { partition: i % 2 })))));
  }
  assert.deepEqual(acks.map((ack) => ack.offset), upTo(300).map((n) => n >> 1));
  assert(acks.some((ack) => ack.duplicate));
  for (const partition of [0, 1]) {
    assert.deepEqual(await values(name, partition), upTo(300).filter((n) => n % 2 === partition));
  }
});

test("the server is killed when a batch is on disk and its answer is not yet out", async (t) => {
  const name = await topic("kill");
  const log = new Client(await faulty(t, "pass", "pass", "server killed"), quiet);
  await Promise.all(upTo(8000).map((n) => log.send(name, n)));
  assert.deepEqual(await values(name), upTo(8000));
});

test("small batches and lost answers", async (t) => {
  const name = await topic("small", 1, 6000);
  const log = new Client(await faulty(t, "lost answer", "pass"), quiet);
  const sent = upTo(30).map((n) => String(n).padStart(900));
  await Promise.all(sent.map((value) => log.send(name, value)));
  assert.deepEqual(await values(name), sent);
});

test("a clock that is set forward does not end the retries", async (t) => {
  const name = await topic("clock");
  const now = Date.now;
  let tries = 0;
  const jump: typeof fetch = async (url, init) => {
    if (tries++ > 0) return fetch(url, init);
    t.mock.method(Date, "now", () => now() + 3_600_000);
    throw new TypeError("reset");
  };
  await new Client(server.url, { ...quiet, fetch: jump }).send(name, 0);
});

test("a record that has waited too long does not take newer ones with it", async (t) => {
  const name = await topic("late");
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const sent: Promise<unknown>[] = [];
  const down: typeof fetch = async (url, init) => {
    if (now >= 200_000 || !String(url).endsWith("/batches")) return fetch(url, init);
    sent.push(log.send(name, (now += 50_000)));
    throw new TypeError("refused");
  };
  const log = new Client(server.url, { ...quiet, fetch: down });
  await assert.rejects(log.send(name, 0), { code: "unreachable" });
  for (const ack of sent) await ack; // not Promise.all: the last record may not have been sent yet
  assert.deepEqual(await values(name), [50_000, 100_000, 150_000, 200_000]);
});

test("a bad record fails alone", async (t) => {
  const name = await topic("bad");
  const log = new Client(await faulty(t, "lost answer", "half an answer", "pass"), quiet);
  const bad = { headers: { n: 1 as unknown as string } };
  const acks = await Promise.allSettled(upTo(50).map((n) => log.send(name, n, n === 3 || n === 30 ? bad : {})));
  const failed = acks.flatMap((ack, n) => (ack.status === "rejected" ? [[n, ack.reason.code, ack.reason.outcome]] : []));
  assert.deepEqual(failed, [[3, "malformed-request", "not-applied"], [30, "malformed-request", "not-applied"]]);
  assert.deepEqual(await values(name), upTo(50).filter((n) => n !== 3 && n !== 30));
});

test("a retry that is cut short says nothing about the first attempt", async () => {
  let tries = 0;
  const cut: typeof fetch = async (url, init) => {
    if (!String(url).endsWith("/batches")) return fetch(url, init);
    if (tries++ > 0) return fetch(url, { ...init, body: String(init!.body).slice(0, 5) });
    await fetch(url, init);
    throw new TypeError("reset");
  };
  const log = new Client(server.url, { ...quiet, fetch: cut });
  await assert.rejects(log.send(await topic("cut"), 0), { code: "malformed-request", outcome: "unknown" });
});

test("the token stays out of errors", () => {
  new Client(server.url, { token: "secret\n" });
  assert.throws(() => new Client(server.url, { token: "secret\nsecret" }), (error) => !String(error).includes("secret"));
});

test("a forgotten producer goes on", async () => {
  const name = await topic("forgotten");
  const log = new Client(server.url);
  await log.send(name, 0);
  const producers = `${server.url}/topics/${name}/partitions/0/producers`;
  const list = (await (await fetch(producers)).json()) as components["schemas"]["PartitionProducerList"];
  assert((await fetch(`${producers}/${list.items[0]!.pid}`, { method: "DELETE" })).ok);
  await log.send(name, 1);
  assert.deepEqual(await values(name), [0, 1]);
});

test("a record is not sent again if its answer was lost and the producer forgotten", async () => {
  const name = await topic("gap");
  let tries = 0;
  const forgetful: typeof fetch = async (url, init) => {
    const body = String(init!.body);
    if (!body.includes('"baseSeq":1')) return fetch(url, init);
    if (tries++ > 0) return fetch(url, { ...init, body: body.replace('"baseSeq":1', '"baseSeq":1000000') });
    await fetch(url, init);
    throw new TypeError("reset");
  };
  const log = new Client(server.url, { ...quiet, fetch: forgetful });
  await log.send(name, 0);
  await assert.rejects(log.send(name, 1), { code: "out-of-order-sequence", outcome: "unknown" });
  await log.send(name, 2);
  assert.deepEqual(await values(name), upTo(3));
});

test("a failure says whether the record may be stored", async (t) => {
  const code = (code: string, outcome: string) => (error: unknown) =>
    error instanceof OncelogError && error.code === code && error.outcome === outcome;
  await assert.rejects(new Client(server.url).send("nowhere", 1), code("unknown-topic", "not-applied"));
  const log = new Client(await faulty(t, "lost answer"), { ...quiet, giveUpAfter: 500 });
  await assert.rejects(log.send(await topic("lost"), 1), code("unreachable", "unknown"));
});

test("a named producer goes on where it was", async (t) => {
  const limits = (await (await fetch(`${server.url}/limits`)).json()) as { capabilities?: string[] };
  if (!limits.capabilities?.includes("names")) return t.skip("this server has no named producers");
  const name = await topic("named", 3);
  const first = new Client(server.url, { producer: "importer" });
  assert.deepEqual(await first.place(name), { nextSeq: 0, lastOffset: null });
  for (const n of upTo(12)) void first.send(name, n, { key: `${n}` });
  assert.deepEqual(await first.place(name), { nextSeq: 12, lastOffset: 11 });
  const second = new Client(server.url, { producer: "importer" });
  assert.deepEqual(await second.place(name), { nextSeq: 12, lastOffset: 11 });
  await second.send(name, 12);
  await assert.rejects(first.send(name, "too late"), { code: "producer-fenced" });
  await assert.rejects(first.send(name, "too late"), { code: "stopped" });
  await assert.rejects(second.send(name, NaN), TypeError);
  await assert.rejects(second.send(name, "would take its place"), { code: "stopped" });
  assert.deepEqual(await values(name), upTo(13));
});

test("a named producer reads a file that grows, and skips by its place", async () => {
  const name = await topic("events");
  for (const file of ["a\nb\n", "a\nb\nc\nhalf", "a\nb\nc\nhalf a line\n"]) {
    const log = new Client(server.url, { producer: "importer" });
    const { nextSeq } = await log.place(name);
    await Promise.all(file.split("\n").slice(nextSeq, -1).map((line) => log.send(name, line)));
  }
  assert.deepEqual(await values(name), ["a", "b", "c", "half a line"]);
});

test("the example, as written but for the address", async () => {
  await topic("orders");
  const example = readFileSync(new URL("../example.js", import.meta.url), "utf8");
  assert(readFileSync("README.md", "utf8").includes(readFileSync("example.ts", "utf8")));
  const copy = new URL("../example.local.js", import.meta.url);
  writeFileSync(copy, example.replace("http://127.0.0.1:8080", server.url));
  const output = execFileSync(process.execPath, [copy.pathname], { encoding: "utf8" });
  assert.equal(output, "0 anna { order: 17 }\n1 ben { order: 18 }\n");
});
