// Workers whose server is slow or away. Leases last for an hour here, so a test fails if a worker waits for the end of one.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type StoredRecord, type Transaction } from "oncelog";
import { gate, harness, ownServer, quiet, stopClock, stoppable, until, upTo } from "./harness.js";

const { server, client, request, topic } = harness();

const leaseMs = 3_600_000;
const isCommit = (init?: RequestInit) => String(init?.body).includes('"generation"');
const isRelease = (init?: RequestInit) => String(init?.body).includes('"maxPartitions":0');
const lag = async (name: string, url = server.url) => (await (await fetch(`${url}/topics/${name}/consumers/c`)).json()).lag;

/** Makes claims and reads wait only for a moment, which saves the tests seconds. */
const impatient: typeof fetch = (url, init) => {
  const shorten = (text: unknown) => String(text).replace(/(waitMs(?:=|":))[1-9]\d*/, (_, name) => `${name}50`);
  return fetch(shorten(url), init?.body ? { ...init, body: shorten(init.body) } : init);
};

for (const concurrency of [1, 8]) {
  test(`with concurrency ${concurrency}, a worker does not wait for its own leases after a restart`, async (t) => {
    const [{ server: own, url }, clock] = [await ownServer(t, []), stopClock(t)];
    let [calls, failedReleases] = [0, 0];
    const counting: typeof fetch = (to, init) =>
      fetch(to, init).catch((error) => {
        if (isRelease(init)) failedReleases++;
        throw error;
      });
    const [log, options] = [new Client(url, { ...quiet, fetch: counting }), { ...stoppable(), concurrency, leaseMs }];
    await log.createTopic("t", { partitions: 4 });
    await Promise.all(upTo(4).map((partition) => log.append("t", 0, { partition })));
    const working = log.work("t", "c", () => calls++, options);
    await until(async () => (await lag("t", url)) === 0);
    await own.kill();
    clock.now += 6_000; // the worker is idle, and gives its partitions back
    await until(() => failedReleases > 0);
    await own.start();
    await log.append("t", 0, { partition: 2 });
    await until(async () => (await lag("t", url)) === 0);
    options.stop();
    await working;
    assert.equal(calls, 5);
  });
}

test("a worker goes on claiming beside a failing record, although a page is always waiting", async (t) => {
  const name = await topic("claims", ["bad", "steady", "steady"], { partitions: 4 });
  stopClock(t);
  const [options, seen] = [{ ...stoppable(), leaseMs, retryDelayMs: leaseMs }, [] as unknown[]];
  let commits = 0;
  // During each commit, the other steady partition gets a new page.
  const line: typeof fetch = async (url, init) => {
    if (isCommit(init)) {
      await Promise.all([1, 2].map((partition) => client().append(name, "steady", { partition })));
      if (++commits === 10) await client().append(name, "new", { partition: 3 });
      await sleep(20);
    }
    return impatient(url, init);
  };
  const handle = ({ value }: StoredRecord) => {
    seen.push(value);
    assert.notEqual(value, "bad");
    if (value === "new") options.stop();
  };
  await new Client(server.url, { fetch: line }).work(name, "c", handle, options);
  assert.ok(seen.includes("new"));
});

test("slow retries in many partitions take turns with a healthy one", async (t) => {
  const name = await topic("retries", Array(6).fill("bad"), { partitions: 7 });
  const [clock, options, seen] = [stopClock(t), { ...stoppable(), leaseMs, retryDelayMs: 0, maxRecords: 1 }, [] as unknown[]];
  const handle = async ({ value }: StoredRecord) => {
    if (seen.push(value) === 28) await client().append(name, "good", { partition: 6 });
    if (value === "good") return options.stop();
    clock.now += 2_000;
    throw new Error("no");
  };
  await client().work(name, "c", handle, options);
  assert.equal(seen.indexOf("good"), 28);
});

test("a page that has waited through a slow commit is read again, and keeps its partition", async (t) => {
  const name = await topic("stale", ["first"], { partitions: 2 });
  const [clock, options, seen] = [stopClock(t), { ...stoppable(), leaseMs }, [] as unknown[]];
  const claimed = gate();
  let claims = 0;
  const line: typeof fetch = async (url, init) => {
    if (isCommit(init) && seen.at(-1) === "second") {
      await client().transaction((tx) => ["erased", "last"].map((value) => tx.send(name, value, { partition: 1 })));
      await claimed;
      await client().erase(name, 1, [0]);
      clock.now += 2_000;
    }
    const answer = await fetch(url, init);
    if ((await answer.clone().text()).includes('"claims":[{') && ++claims === 2) claimed.open();
    return answer;
  };
  const working = new Client(server.url, { fetch: line }).work(name, "c", ({ value }) => seen.push(value) === 3 && options.stop(), options);
  await until(async () => (await lag(name)) === 0);
  await client().append(name, "second", { partition: 0 });
  await working;
  assert.deepEqual([seen, claims], [["first", "second", "last"], 2]);
});

test("parallel claims do not wait, and a retry keeps the lease that another claim has got meanwhile", async (t) => {
  const name = await topic("parallel", upTo(3), { partitions: 3 });
  const clock = stopClock(t);
  t.mock.method(globalThis, "setInterval", () => undefined); // so the busy worker gives no partition back
  const [options, claims] = [{ ...stoppable(), leaseMs }, [] as { member: string; waitMs: number; keep: number[] }[]];
  const firstParallel = () => claims[2]; // a new worker finishes one page before it claims in parallel
  const line: typeof fetch = async (url, init) => {
    if (String(url).endsWith("/claim") && !isRelease(init)) {
      claims.push(JSON.parse(String(init?.body)));
      if (claims.at(-1)?.member === firstParallel()?.member) throw new TypeError("reset");
    }
    return fetch(url, init);
  };
  const retryKeepsAll = () => claims.some(({ member, keep }) => member === firstParallel()?.member && keep.length === 3);
  const handle = async () => {
    clock.now += 10; // a faster handler would get both other partitions with one claim
    if (claims.length > 1) await until(retryKeepsAll).finally(options.stop);
  };

  await new Client(server.url, { ...quiet, fetch: line }).work(name, "c", handle, options);

  assert.deepEqual([firstParallel()?.waitMs, firstParallel()?.keep.length, retryKeepsAll()], [0, 2, true]);
});

// They mostly wait, so they run at the same time.
describe("with a real clock", { concurrency: true, timeout: 100_000 }, () => {
  for (const [kind, concurrency] of [["work", 1], ["work", 4], ["transform", 1]] as const) {
    test(`${kind} with concurrency ${concurrency} stops while the server is down, and says what is not committed`, async () => {
      const [name, lost] = [await topic(`stop-${kind}-${concurrency}`, [0]), [] as number[]];
      const options = { ...stoppable(), concurrency, onLeaseLost: (partition: number) => lost.push(partition) };
      const line: typeof fetch = (url, init) => (options.signal.aborted ? Promise.reject(new TypeError("refused")) : fetch(url, init));
      const handle = (_: StoredRecord, tx?: Transaction) => {
        tx?.send("never-asked-for", 0);
        options.stop();
      };
      await new Client(server.url, { ...quiet, fetch: line })[kind](name, "c", handle, options);
      assert.deepEqual(lost, [0]);
    });

    test(`${kind} with concurrency ${concurrency} goes on while each write takes 40 % of the lease`, async () => {
      const [name, out] = [await topic(`slow-${kind}-${concurrency}`), await topic("slow-out")];
      const options = { ...stoppable(), concurrency, leaseMs: 2_000, onLeaseLost: () => {} };
      const line: typeof fetch = (url, init) => sleep(init?.body ? 800 : 0).then(() => fetch(url, init));
      const working = new Client(server.url, { fetch: line })[kind](name, "c", (_: StoredRecord, tx?: Transaction) => tx?.send(out, 0), options);
      for (const n of upTo(3)) {
        await client().append(name, n);
        await until(async () => (await lag(name)) === 0);
      }
      options.stop();
      await working;
    });
  }

  test("after an outage, a worker releases a lease that a late claim has got under its name", async () => {
    const [name, options, seen] = [await topic("stray", [0]), { ...stoppable(), leaseMs }, [] as unknown[]];
    let claims = 0;
    const line: typeof fetch = async (url, init) => {
      if (!String(url).endsWith("/claim") || claims++ > 0) return fetch(url, init);
      await request("POST", `/topics/${name}/consumers/c/claim`, String(init?.body).replace('.0"', '.7"'));
      throw new TypeError("reset");
    };
    await new Client(server.url, { ...quiet, fetch: line }).work(name, "c", ({ value }) => seen.push(value) && options.stop(), options);
    assert.deepEqual(seen, [0]);
  });
});
