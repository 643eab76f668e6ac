// Records keep their own deadlines while the client waits for a topic's description or for a producer id.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, type ClientOptions } from "oncelog";
import { harness, quiet, stopClock, until, upTo } from "./harness.js";

const { server, topic, values } = harness();

/** Returns a client that retries for 120 s. Its requests to a route hang until the test fails them, or ends the outage. */
function startOutage(t: TestContext, route: string, options: ClientOptions = {}) {
  const clock = stopClock(t);
  t.mock.method(Date, "now", () => clock.now); // clocks that drift apart would look like a restored snapshot
  const hanging: (() => void)[] = [];
  let isOver = false;

  const send: typeof fetch = async (url, init) => {
    if (isOver || !String(url).includes(route)) return fetch(url, init);
    await new Promise<void>((resolve) => hanging.push(resolve));
    return new Response("", { status: 502 });
  };
  return {
    log: new Client(server.url, { ...quiet, ...options, fetch: send }),
    async hangFor(seconds: number): Promise<void> {
      await until(() => hanging.length > 0);
      clock.now += seconds * 1000;
    },
    failOnce(): void {
      hanging.shift()?.();
    },
    failAndRecover(): void {
      isOver = true;
      for (const fail of hanging) fail();
    },
  };
}

const fateOf = (write: Promise<unknown>): Promise<string> => write.then(() => "stored").catch(({ code }) => code);

for (const route of ["topics", "producers"]) {
  test(`while /${route} fails, old records give up together, and new ones go on`, async (t) => {
    const name = await topic(`without-${route}`, [], { partitions: 2 });
    const { log, hangFor, failAndRecover } = startOutage(t, `/${route}`);

    const old = upTo(2_500).map(() => fateOf(log.send(name, "old", { partition: 0 })));
    await hangFor(100);
    const recent = [log.send(name, "new", { partition: 0 }), log.send(name, "new", { partition: 1 }), log.append(name, "new")].map(fateOf);
    await values(name); // meanwhile, the new records join the request
    await hangFor(30);
    failAndRecover();

    assert.deepEqual(new Set(await Promise.all(old)), new Set(["foreign-answer"]));
    assert.deepEqual(await Promise.all(recent), ["stored", "stored", "stored"]);
    assert.deepEqual(await values(name), ["new", "new", "new"]);
  });

  for (const use of ["place", "resume", "neither"]) {
    // Without an id, a named producer stops. After a failed lookup, it does so only if its records are counted.
    const goesOn = route === "topics" && use === "neither";

    test(`while /${route} fails, a named producer that uses ${use} ${goesOn ? "stores a new record" : "leaves no gap"}`, async (t) => {
      const name = await topic(`${use}-without-${route}`);
      const { log, hangFor, failAndRecover } = startOutage(t, `/${route}`, { producer: name, resume: use === "resume" });

      const old = fateOf(log.send(name, "old"));
      const place = use === "place" && fateOf(log.place(name));
      await hangFor(130);
      const recent = fateOf(log.send(name, "new"));
      failAndRecover();

      await Promise.all([old, place, recent]);
      assert.deepEqual(await values(name), goesOn ? ["new"] : []);
    });
  }
}

test("records that have waited survive one failed request for an id", async (t) => {
  const name = await topic("paused");
  const clock = stopClock(t); // it jumps without Date.now, so the client takes a new id after each pause
  let requests = 0;
  const failEveryOther: typeof fetch = async (url, init) =>
    String(url).endsWith("/producers") && requests++ % 2 === 0 ? new Response("", { status: 503 }) : fetch(url, init);
  const log = new Client(server.url, { ...quiet, fetch: failEveryOther });

  const pausesMs = [130_000, 140_000, 119_990];
  for (const pauseMs of pausesMs) {
    const write = log.send(name, pauseMs);
    clock.now += pauseMs;
    await write;
  }

  assert.deepEqual(await values(name), pausesMs);
  assert.equal(requests, 6);
});

for (const [kind, route] of [["import", "producers"], ["import", "bookmarks"], ["transaction", "producers"]]) {
  test(`a named producer's first ${kind} survives a pause and one failed request to /${route}`, async (t) => {
    const name = await topic(`paused-${kind}-${route}`);
    const clock = stopClock(t);
    let hasFailed = false;
    const pauseThenFailOnce: typeof fetch = async (url, init) => {
      if (hasFailed) return fetch(url, init);
      hasFailed = String(url).includes(`/${route}`);
      if (hasFailed) return new Response("", { status: 502 });

      clock.now += 130_000;
      return fetch(url, init);
    };
    const log = new Client(server.url, { ...quiet, producer: name, resume: kind === "import", fetch: pauseThenFailOnce });

    await (kind === "import" ? log.send(name, 1) : log.transaction((tx) => tx.send(name, 1)));
    await log.close();

    assert.ok(hasFailed, "no request has failed");
    assert.deepEqual(await values(name), [1]);
  });
}

test("the deadline for an id is renewed once in an outage", async (t) => {
  const name = await topic("renewed-once");
  const clock = stopClock(t);
  let requests = 0;
  const failAfterAMinute: typeof fetch = async (url, init) => {
    if (!String(url).endsWith("/producers")) return fetch(url, init);
    requests++;
    clock.now += 60_000;
    return new Response("", { status: 503 });
  };
  const log = new Client(server.url, { ...quiet, fetch: failAfterAMinute });

  for (const expected of [2, 1]) {
    requests = 0;
    const backlog = upTo(2_500).map((n) => fateOf(log.send(name, n)));
    clock.now += 130_000;

    assert.deepEqual(new Set(await Promise.all(backlog)), new Set(["foreign-answer"]));
    assert.equal(requests, expected);
  }
});

test("a request that goes on does not keep the callers that have given up in memory", async (t) => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc");
  const name = await topic("released");
  const { log, hangFor, failOnce, failAndRecover } = startOutage(t, "/topics");

  const old = log.append(name, "old").catch((error) => new WeakRef(error));
  await hangFor(130);
  const recent = log.append(name, "new");
  for (const _ of upTo(2)) {
    await values(name); // meanwhile, the new record joins the request
    failOnce(); // twice, because the request itself holds its latest error
    await hangFor(0);
  }

  const error = await old;
  collectGarbage();
  const isReleased = error instanceof WeakRef && error.deref() === undefined;
  failAndRecover();
  await recent;
  assert.ok(isReleased, "the old record's error is still in memory");
});
