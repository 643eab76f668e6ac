// Writers behind a thin line or a strict proxy, and topics that change under them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type StoredRecord, type Transaction } from "oncelog";
import { expireProducers, gate, harness, quiet, stopClock, stoppable, until, upTo } from "./harness.js";

const { server, client, request, values, topic } = harness();

const reset = () => Promise.reject(new TypeError("reset"));
const tooLarge = async () => new Response("too large", { status: 413 });
const huge = "x".repeat(5_000);

/** Returns a client whose requests of more than 4,000 bytes go through `line`. */
function through(line: (pass: () => Promise<Response>, body: string) => Promise<Response>, options = {}): Client {
  const send: typeof fetch = (url, init) => (String(init?.body).length > 4_000 ? line(() => fetch(url, init), String(init?.body)) : fetch(url, init));
  return new Client(server.url, { ...quiet, ...options, fetch: send });
}

for (const refuser of ["server", "proxy"]) {
  for (const afterLoss of [false, true]) {
    const how = `the ${refuser} refuses${afterLoss ? " after a lost request" : ""}`;
    const refusing = () => {
      let attempts = 0;
      return through((pass) => (afterLoss && attempts++ % 2 === 0 ? reset() : refuser === "proxy" ? tooLarge() : pass()));
    };

    test(`a record that ${how} fails alone`, async () => {
      // In the first topic it is a batch with others behind it, and in the second the proxy refuses its neighbours with it.
      for (const maxBatchBytes of refuser === "proxy" ? [100, 100_000] : [100]) {
        const [log, name] = [refusing(), await topic(`send-${refuser}-${afterLoss}-${maxBatchBytes}`, [], { maxBatchBytes })];
        const sent = [huge, 0, 1, huge, 2, 3, 4, 5, 6];
        const got = await Promise.all(sent.map((value) => log.send(name, value).then(({ offset }) => offset, ({ outcome }) => outcome)));
        assert.deepEqual([got, await values(name)], [sent.map((value) => (value === huge ? "not-applied" : value)), upTo(7)]);
      }
    });

    test(`a result that ${how} becomes the only dead letter`, async () => {
      const name = await topic(`transform-${refuser}-${afterLoss}`, upTo(4));
      const [out, deadLetterTopic] = [await topic(`${name}-out`, [], { maxBatchBytes: 100 }), await topic(`${name}-dead`)];
      await client().closeTopic(name);
      const handle = ({ value }: StoredRecord, tx: Transaction) => tx.send(out, value === 2 ? huge : value);
      await refusing().transform(name, "c", handle, { ...stoppable(), deadLetterTopic, maxAttempts: 1 });
      assert.deepEqual([await values(out), await values(deadLetterTopic)], [[0, 1, 3], [2]]);
    });
  }
}

test("what was stored before a limit was lowered does not count as refused", async () => {
  const lowering = () => {
    let attempts = 0;
    return through((pass) => (attempts++ === 0 ? pass().then(reset) : tooLarge()));
  };
  const [name, out] = [await topic("lowered"), await topic("lowered-out")];
  await assert.rejects(lowering().send(name, huge), { status: 413, outcome: "unknown" });
  await client().closeTopic(name);
  await lowering().transform(name, "c", ({ value }, tx) => tx.send(out, value), { ...stoppable(), onLeaseLost: () => {} });
  assert.deepEqual(await values(out), [huge]);
});

for (const [n, { earlier, sent, want }] of [
  { earlier: [], sent: [huge], want: ["unknown"] },
  { earlier: [0], sent: [huge], want: ["unknown"] },
  { earlier: [], sent: [huge, 1, 2], want: ["unknown", "unknown", "unknown"] },
  { earlier: [0], sent: [1, huge, 2], want: ["unknown", "unknown", "unknown"] },
].entries()) {
  test(`what was stored before a limit was lowered and the producer expired is neither refused nor repeated, case ${n + 1}`, async () => {
    const name = await topic(`lowered-and-expired-${n}`);
    let attempts = 0;
    const log = through(async (pass) => {
      if (attempts++ > 0) return tooLarge();
      await pass();
      await expireProducers(server.url, name, 0);
      return reset();
    });
    for (const value of earlier) await log.send(name, value);

    const got = await Promise.all(sent.map((value) => log.send(name, value).then(({ duplicate }) => duplicate && "duplicate", ({ outcome }) => outcome)));
    await log.send(name, "later");

    assert.deepEqual([got, await values(name)], [want, [...earlier, ...sent, "later"]]);
  });
}

test("a batch that may be stored is not repeated under a new id when the clock jumps", async (t) => {
  const [name, now] = [await topic("lowered-and-suspended"), Date.now];
  let attempts = 0;
  const log = through(async (pass) => {
    if (attempts++ > 0) return tooLarge();
    await pass();
    await expireProducers(server.url, name, 0);
    t.mock.method(Date, "now", () => now() + 3_600_000); // the client takes that for a restore, and wants a new id
    return reset();
  });

  await Promise.allSettled([1, huge, 2].map((value) => log.send(name, value)));

  assert.deepEqual((await values(name)).map((value) => (value === huge ? "huge" : value)), [1, "huge", 2]);
});

test("a batch that a proxy has repeated behind one that may be stored is not stored twice", async () => {
  const name = await topic("lowered-and-repeated", [], { maxBatchBytes: 100_000 });
  const sent = ["a".repeat(40_000), "b".repeat(20_000), "c".repeat(20_000)]; // each fills a batch
  const earlyRefusal = gate();
  let attempts = 0;
  let repeatEarlyRequest: (() => Promise<Response>) | undefined;
  const log = through(async (pass, body) => {
    if (body.includes("bbbb") && !repeatEarlyRequest) {
      repeatEarlyRequest = pass;
      return pass().finally(earlyRefusal.open);
    }
    if (!body.includes("aaaa")) return pass();
    if (attempts++ > 0) return tooLarge();

    await earlyRefusal;
    await pass();
    await repeatEarlyRequest?.();
    await expireProducers(server.url, name, 0);
    return reset();
  });

  const got = await Promise.all(sent.map((value) => log.send(name, value).then(() => "stored", ({ outcome }) => outcome)));

  const stored = (await values(name)).map((value) => String(value)[0]);
  assert.deepEqual({ got, stored }, { got: ["unknown", "unknown", "stored"], stored: ["a", "b", "c"] });
});

test("uploads share a thin line without timing each other out, and fill a wide one", async (t) => {
  const clock = stopClock(t);
  async function mostUnderWay(name: string, bytesPerMs: number): Promise<number> {
    let [underWay, most] = [0, 0];
    const log = through(async (pass, { length }) => {
      underWay += length;
      most = Math.max(most, underWay);
      const answer = await pass();
      clock.now += length / bytesPerMs;
      underWay -= length;
      return answer;
    });
    await topic(name, [], { partitions: 4 });
    await Promise.all(upTo(40).map((n) => log[n % 2 ? "send" : "append"](name, "x".repeat(100_000))));
    return most;
  }
  const inOneTimeout = 40 * 30_000;
  assert.ok((await mostUnderWay("thin", 40)) < inOneTimeout);
  assert.ok((await mostUnderWay("wide", Infinity)) > inOneTimeout);
});

for (const [recordBytes, records] of [[100, 20_000], [300_000, 20]] as const) {
  test(`a backlog of records of ${recordBytes} bytes gets five batches in flight on a wide line`, async (t) => {
    stopClock(t);
    let [underWay, most] = [0, 0];
    const log = through(async (pass) => {
      most = Math.max(most, ++underWay);
      return pass().finally(() => underWay--);
    });
    const name = await topic(`backlog-${recordBytes}`);
    await Promise.all(upTo(records).map(() => log.send(name, "x".repeat(recordBytes))));
    assert.equal(most, 5);
  });
}

test("on a dead line, uploads that wait do not each add a timeout to giveUpAfter", async () => {
  const [name, allSent] = [await topic("dead-line"), gate()];
  let attempts = 0;
  const line = () => {
    if (++attempts === 4) allSent.open();
    return attempts === 1 ? client().listTopics().then(reset) : allSent.then(reset);
  };
  const log = through(line, { giveUpAfter: 0 });
  const failed = upTo(4).map(() => assert.rejects(log.append(name, "x".repeat(400_000)), { code: "unreachable" }));
  await until(() => attempts === 4);
  await Promise.all(failed);
});

test("a running client notices added partitions", async (t) => {
  const [clock, log, name] = [stopClock(t), client(), await topic("grown")];
  const partitions = async (writer: Client) => String(await Promise.all([..."abcdefgh"].map(async (key) => (await writer.send(name, 0, { key })).partition)));
  const before = await partitions(log);
  await request("PATCH", `/topics/${name}`, '{"partitions":8}');
  const after = await partitions(client());
  assert.notEqual(after, before);
  clock.now += 301_000;
  await until(async () => (await partitions(log)) === after);
});
