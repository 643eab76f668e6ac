// Workers keep the partitions that have caught up, and commit them together. The tests count requests, not time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type components, type StoredRecord } from "oncelog";
import { all, gate, harness, quiet, stopClock, stoppable, until, upTo } from "./harness.js";

const { server, client, topic } = harness();

async function consumer(name: string): Promise<Partial<components["schemas"]["Consumer"]>> {
  return (await fetch(`${server.url}/topics/${name}/consumers/c`)).json();
}

/** Stores one record in each of four partitions, all at once. */
const sendToAll = (name: string, value: (partition: number) => unknown) =>
  client().transaction((tx) => {
    for (const partition of upTo(4)) tx.send(name, value(partition), { partition });
  });

for (const concurrency of [1, 16]) {
  test(`with concurrency ${concurrency}, a worker that keeps up claims each partition once, and holds none when it is idle`, { timeout: 120_000 }, async (t) => {
    const name = await topic(`kept-${concurrency}`, [], { partitions: 4 });
    const [clock, options] = [stopClock(t), { ...stoppable(), concurrency }];
    let [claims, calls] = [0, 0];
    const counting: typeof fetch = async (url, init) => {
      const answer = await fetch(url, init);
      claims += (await answer.clone().json()).claims?.length ?? 0;
      return answer;
    };
    const working = new Client(server.url, { fetch: counting }).work(name, "c", () => calls++, options);
    for (const round of upTo(5)) {
      await sendToAll(name, () => round);
      await until(async () => (await consumer(name)).lag === 0);
    }
    assert.deepEqual([claims, calls, (await consumer(name)).held], [4, 20, 4]);
    clock.now += 6_000;
    await until(async () => (await consumer(name)).held === 0);
    options.stop();
    await working;
  });
}

test("one request commits all partitions", async (t) => {
  const name = await topic("together", upTo(4), { partitions: 4 });
  stopClock(t);
  const [options, allBegun, commits] = [{ ...stoppable(), concurrency: 8 }, gate(), [] as string[]];
  const counting: typeof fetch = (url, init) => {
    if (String(init?.body).includes('"generation"')) commits.push(new URL(String(url)).pathname);
    return fetch(url, init);
  };
  let calls = 0;
  const handle = () => {
    if (++calls === 4) allBegun.open();
    return allBegun;
  };
  const working = new Client(server.url, { fetch: counting }).work(name, "c", handle, options);
  await until(async () => calls === 4 && (await consumer(name)).lag === 0);
  options.stop();
  await working;
  assert.deepEqual(commits, ["/transactions"]);
});

test("the results of several partitions share a transaction, and one that is refused fails alone", { timeout: 120_000 }, async (t) => {
  const [name, deadLetterTopic] = [await topic("rounds", [], { partitions: 4 }), await topic("rounds-dead")];
  const out = await topic("rounds-out", [], { partitions: 4, maxBatchBytes: 100 });
  stopClock(t);
  let [shared, transactions] = [0, 0];
  const slow: typeof fetch = async (url, init) => {
    if (!String(init?.body).includes('"appends"')) return fetch(url, init);
    shared = Math.max(shared, JSON.parse(String(init?.body)).commits.length);
    await sleep(100); // the pages of the other partitions come meanwhile
    const answer = await fetch(url, init);
    if (answer.ok && ++transactions % 4 === 0) throw new TypeError("reset");
    return answer;
  };
  const options = { ...stoppable(), deadLetterTopic, maxAttempts: 1 };
  const working = new Client(server.url, { ...quiet, fetch: slow }).transform(name, "c", ({ value }, tx) => tx.send(out, value), options);
  for (const round of upTo(5)) {
    await sendToAll(name, (partition) => (round === 3 && partition === 2 ? "x".repeat(200) : 10 * partition + round));
    await until(async () => (await consumer(name)).lag === 0);
  }
  options.stop();
  await working;
  const results: StoredRecord[] = await all(client().readTopic(out));
  for (const p of upTo(4)) {
    const want = upTo(5).map((round) => 10 * p + round);
    assert.deepEqual(results.filter(({ partition }) => partition === p).map(({ value }) => value), want.filter((n) => n !== 23));
  }
  assert.deepEqual([shared > 1, (await all(client().read(deadLetterTopic))).length], [true, 1]);
});
