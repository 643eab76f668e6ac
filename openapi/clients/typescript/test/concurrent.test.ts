// Workers with a concurrency above 1.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type components, type StoredRecord } from "oncelog";
import { all, gate, harness, quiet, seeded, stoppable, until, upTo } from "./harness.js";

const { server, client, request, values, topic } = harness();

/** Creates a topic with one record for each key. Its value is its index. */
async function keyed(name: string, keys: (string | null)[], partitions = 1): Promise<string> {
  const log = client();
  await log.createTopic(name, { partitions });
  await Promise.all(keys.map((key, i) => log.send(name, i, { key })));
  return name;
}

async function positions(name: string): Promise<components["schemas"]["ConsumerPosition"][]> {
  return (await (await fetch(`${server.url}/topics/${name}/consumers/c`)).json()).partitions ?? [];
}

const progress = async (name: string) => (await positions(name)).map(({ nextOffset, done = "" }) => `${nextOffset} ${done}`.trim()).join();
const origins = async (name: string) => (await all(client().read(name))).map(({ headers }) => new Map(headers).get("oncelog-origin"));

// They mostly wait, so they run at the same time.
describe("concurrency", { concurrency: true, timeout: 120_000 }, () => {
  test("limits the calls in all partitions together, and keeps each key in order", async () => {
    const name = await keyed("limit", upTo(1500).map((n) => (n % 10 ? `k${n % 37}` : null)), 3);
    await client().closeTopic(name);
    const [seen, busy, last, full] = [new Set<number>(), new Set<unknown>(), new Map<unknown, number>(), gate()];
    let [calls, most] = [0, 0];
    const wrong: unknown[] = [];
    const handle = async ({ key, value }: StoredRecord<number>) => {
      if (seen.has(value) || (key !== null && (busy.has(key) || value < (last.get(key) ?? 0)))) wrong.push(value);
      seen.add(value);
      busy.add(key);
      last.set(key, value);
      most = Math.max(most, ++calls);
      if (calls === 16) full.open();
      await full;
      await sleep(value % 3);
      busy.delete(key);
      calls--;
    };
    const options = { ...stoppable(), concurrency: 16 };
    await client().work(name, "c", handle, options);
    assert.deepEqual([wrong, seen.size, most, options.signal.aborted], [[], 1500, 16, false]);
  });

  test("a failing key holds up no other, and no worker repeats anything after a clean stop", async () => {
    const name = await keyed("stop", ["a", "bad", "b", "c", "bad", "a"]);
    const options = { ...stoppable(), concurrency: 4, retryDelayMs: 10 };
    const working = client().work(name, "c", ({ key }) => assert.notEqual(key, "bad"), options);
    await until(async () => (await progress(name)) === "1 2-3,5");
    await client().append(name, 6, { key: "d" });
    await until(async () => (await progress(name)) === "1 2-3,5-6");
    options.stop();
    await working;
    assert.equal((await positions(name))[0]?.holder, null);
    await client().append(name, 7);
    for (const [concurrency, last, want] of [[1, 1, [1]], [4, 7, [4, 7]]] as const) {
      const [seen, again] = [[] as unknown[], { ...stoppable(), concurrency }];
      await client().work(name, "c", ({ value }) => seen.push(value) && value === last && again.stop(), again);
      assert.deepEqual(seen, want);
    }
    assert.equal(await progress(name), "8");
  });

  test("a stop waits for the calls, keeps the lease meanwhile, and commits them", async () => {
    const name = await keyed("grace", upTo(10).map(String));
    const [options, end, seen] = [{ ...stoppable(), concurrency: 3, leaseMs: 3000 }, gate(), [] as unknown[]];
    const working = client().work(name, "c", ({ value }) => seen.push(value) && end, options);
    await until(() => seen.length === 3);
    options.stop();
    const rival = await (await request("POST", `/topics/${name}/consumers/c/claim`, '{"member":"rival","waitMs":4500}')).json();
    end.open();
    await working;
    assert.deepEqual([rival, seen, await progress(name)], [{ claims: [] }, [0, 1, 2], "3"]);
  });

  test("a worker that is restarted under its name gets its partitions back, and leaves those of others", async () => {
    const name = await topic("restarted", upTo(3), { partitions: 3 });
    const others = ["me-0.1-0.0", "me-00.1"];
    for (const member of ["me-0.1", ...others]) {
      await request("POST", `/topics/${name}/consumers/c/claim`, JSON.stringify({ member, from: "earliest", ttlMs: 600_000 }));
    }
    const own = (await positions(name)).find(({ holder }) => holder === "me-0.1")?.partition;
    const [options, seen] = [{ ...stoppable(), concurrency: 2, member: "me" }, [] as number[]];
    await client().work(name, "c", ({ partition }) => seen.push(partition) && options.stop(), options);
    const holders = (await positions(name)).flatMap(({ holder }) => holder ?? []);
    assert.deepEqual([seen, holders.sort()], [[own], others]);
  });

  test("with random keys, failures, holes and lost answers, nothing is missing and each letter exists once", async () => {
    const chance = seeded(7);
    const keys = upTo(1200).map(() => `k${Math.floor(chance() * 60)}`);
    const [name, deadLetterTopic] = [await keyed("random", keys), await topic("random-dead")];
    const [holes, bad, flaky] = [0.05, 0.02, 0.1].map((share) => new Set(upTo(1200).filter(() => chance() < share))) as [Set<number>, Set<number>, Set<number>];
    await client().erase(name, 0, holes);
    await client().closeTopic(name);
    const lossy: typeof fetch = async (url, init) => {
      const answer = await fetch(url, init);
      if (chance() < 0.2) throw new TypeError("reset");
      return answer;
    };
    const ended: number[] = [];
    const attempts = new Map<number, number>();
    const handle = async ({ offset }: StoredRecord) => {
      attempts.set(offset, (attempts.get(offset) ?? 0) + 1);
      await sleep(offset % 3);
      if (flaky.has(offset) && attempts.get(offset) === 1) throw new Error("later");
      if (bad.has(offset)) throw new Error("never");
      ended.push(offset);
    };
    const options = { ...stoppable(), concurrency: 16, deadLetterTopic, maxAttempts: 2, retryDelayMs: 5 };
    await new Client(server.url, { ...quiet, fetch: lossy }).work(name, "c", handle, options);
    const stored = upTo(1200).filter((n) => !holes.has(n));
    const byKey = (a: number, b: number) => String(keys[a]).localeCompare(String(keys[b]));
    assert.deepEqual(ended.sort(byKey), stored.filter((n) => !bad.has(n)).sort(byKey));
    assert.deepEqual((await origins(deadLetterTopic)).sort(), stored.filter((n) => bad.has(n)).map((n) => `${name}/0/${n}`).sort());
  });

  test("a record that is erased while it waits, or in its last attempt, gets no further call and no letter", async () => {
    const [name, deadLetterTopic] = [await keyed("erased", ["a", "a", "a", "b"]), await topic("erased-dead")];
    const [seen, lost] = [[] as number[], [] as unknown[]];
    const options = { ...stoppable(), concurrency: 4, deadLetterTopic, maxAttempts: 1, retryDelayMs: 0, onLeaseLost: () => lost.push(1) };
    await client().closeTopic(name);
    const handle = async ({ offset }: StoredRecord) => {
      seen.push(offset);
      if (offset === 0) await client().erase(name, 0, [1]).then(() => sleep(1100));
      if (offset === 3) await client().erase(name, 0, [3]).then(() => assert.fail());
    };
    await client().work(name, "c", handle, options);
    assert.deepEqual([seen, await values(deadLetterTopic), lost, await progress(name)], [[0, 3, 2], [], [], "4"]);
  });

  test("records that are trimmed while they wait are reported", async () => {
    const name = await keyed("trimmed", upTo(700).map(() => "a"));
    await client().closeTopic(name);
    const seen: number[] = [];
    let trimmed = 0;
    const handle = async ({ offset }: StoredRecord) => {
      if (seen.push(offset) > 1) return;
      assert.ok((await request("DELETE", `/topics/${name}/partitions/0/records?before=698`, "")).ok);
      await sleep(1100);
    };
    await client().work(name, "c", handle, { ...stoppable(), concurrency: 4, onTrimmed: (_, n) => (trimmed += n) });
    assert.deepEqual([seen, trimmed], [[0, 698, 699], 697]);
  });

  test("a handler that always fails is braked, and a new record still gets its call first", async () => {
    const name = await keyed("brake", upTo(100).map(String));
    const [options, starts] = [{ ...stoppable(), concurrency: 4, retryDelayMs: 1 }, [] as number[]];
    const handle = ({ key }: StoredRecord) => {
      starts.push(performance.now());
      if (key !== "healthy") throw new Error("down");
      options.stop();
    };
    const working = client().work(name, "c", handle, options);
    await until(() => starts.length >= 15);
    await client().append(name, 0, { key: "healthy" });
    await working;
    assert.ok(starts.length < 40 && Number(starts[14]) - Number(starts[13]) > 500, String(starts));
    assert.equal(await progress(name), "0 100");
  });

  test("a full window reads no further, and goes on when it has room", async () => {
    const name = await keyed("full", [...upTo(600).map(() => "slow"), "other"]);
    await client().closeTopic(name);
    const [end, seen] = [gate(), [] as number[]];
    const working = client().work(name, "c", ({ offset }) => seen.push(offset) && end, { ...stoppable(), concurrency: 4 });
    await until(() => seen.length > 0).then(() => sleep(500));
    assert.deepEqual([seen, await progress(name)], [[0], "0"]);
    end.open();
    await working;
    assert.deepEqual(seen.filter((n) => n !== 600), upTo(600));
    assert.equal(seen.length, 601);
  });

  test("if the ranges are refused, the position is committed alone", async () => {
    const name = await keyed("refused", ["a", "bad", "b"]);
    const spoil: typeof fetch = (url, init) => fetch(url, { ...init, body: init?.body?.toString().replace(/"done":"/, "$&9-1,") ?? null });
    const options = { ...stoppable(), concurrency: 4 };
    const working = new Client(server.url, { fetch: spoil }).work(name, "c", ({ key }) => assert.notEqual(key, "bad"), options);
    await until(async () => (await progress(name)) === "1");
    options.stop();
    await working;
  });

  test("after a seek, the worker goes on there, but not before its old calls have ended", async () => {
    const name = await keyed("seek", ["a", "b", "a"]);
    await client().closeTopic(name);
    const [events, lost] = [[] as string[], [] as string[]];
    const handle = async ({ offset }: StoredRecord) => {
      if (offset === 0) {
        await request("PUT", `/topics/${name}/consumers/c/partitions/0`, '{"nextOffset":2}');
        await until(async () => (await positions(name))[0]?.holder).then(() => sleep(200));
      }
      if (offset !== 1) events.push(`ended ${offset}`);
    };
    await client().work(name, "c", handle, { ...stoppable(), concurrency: 4, onLeaseLost: (_, { message }) => lost.push(message) });
    assert.deepEqual([events, lost.length], [["ended 0", "ended 2"], 1]);
  });

  test("two busy programs share two partitions, and end when the topic is closed and done", async () => {
    const name = await keyed("share", upTo(3000).map((n) => `k${n % 4}`), 2);
    await client().closeTopic(name);
    const seen: number[][] = [[], []];
    const work = (mine: number[] = []) => {
      const handle = ({ value }: StoredRecord<number>) => mine.push(value) && seen[1]?.length === 0 && sleep(200);
      return client().work(name, "c", handle, { ...stoppable(), concurrency: 16 });
    };
    const first = work(seen[0]);
    await until(async () => (await positions(name)).filter(({ holder }) => holder).length === 2);
    await Promise.all([first, work(seen[1])]);
    assert.ok(seen[1]?.length);
    assert.deepEqual(seen.flat().sort((a, b) => a - b), upTo(3000));
  });

  test("the only partition with work is not drained, even if another had work at the end of its turn", async () => {
    const name = await topic("only", ["slow"], { partitions: 2 });
    const [options, end, begun] = [{ ...stoppable(), concurrency: 4 }, gate(), gate()];
    const handle = ({ value }: StoredRecord) => {
      if (value === "slow") return Promise.all([begun.open(), end]);
      return value === "other" ? sleep(2500) : end.open();
    };
    const working = client().work(name, "c", handle, options);
    await begun.then(() => sleep(9000));
    await client().append(name, "other", { partition: 1 });
    await until(async () => (await progress(name)) === "0,1");
    await client().append(name, "quick", { partition: 0 });
    await until(async () => (await progress(name)) === "2,1");
    options.stop();
    await working;
  });

  test("an error that stops the worker is thrown after the other calls are committed", async () => {
    const [name, deadLetterTopic] = [await keyed("fatal", ["bad", "slow"]), await topic("fatal-dead")];
    const handle = async ({ key }: StoredRecord) => {
      if (key === "slow") return sleep(500);
      await client().closeTopic(deadLetterTopic);
      throw new Error("no");
    };
    await assert.rejects(client().work(name, "c", handle, { ...stoppable(), concurrency: 2, deadLetterTopic, maxAttempts: 1 }), { code: "topic-closed" });
    assert.equal(await progress(name), "0 1");
  });

  test("is refused where it cannot work", async () => {
    const [name, handle] = [await topic("refusals"), () => {}];
    for (const concurrency of [0, 257, 1.5, Number.NaN, "16" as unknown as number]) {
      await assert.rejects(client().work(name, "c", handle, { concurrency }), /whole number from 1 to 256/);
    }
    await assert.rejects(client().work(name, "c", handle, { concurrency: 2, workers: 2 }), /several workers/);
    await assert.rejects(client().transform(name, "c", handle, { concurrency: 2 }), /transform cannot/);
    const older: typeof fetch = async (url, init) => new Response((await (await fetch(url, init)).text()).replace('"done"', '"other"'));
    await assert.rejects(new Client(server.url, { fetch: older }).work(name, "c", handle, { concurrency: 2 }), { code: "unsupported", message: /0\.7/ });
    assert.deepEqual(await positions(name), []);
  });
});

test("more workers than partitions are pointed out once", async (t) => {
  const name = await topic("idle", upTo(4), { partitions: 2 });
  await client().closeTopic(name);
  const warn = t.mock.method(console, "warn", () => {});
  await Promise.all([2, 5].map((workers) => client().work(name, `c${workers}`, () => {}, { workers })));
  assert.match(warn.mock.calls.map((call) => call.arguments[0]).join("\n"), /^idle has 2 partitions, so only 2 of the 5 workers.*use concurrency.*$/);
});
