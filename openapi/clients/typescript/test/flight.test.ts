// Several batches in flight, on a line that loses, repeats and reorders them.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type ClientOptions } from "oncelog";
import { all, gate, harness, quiet, until, upTo } from "./harness.js";

const { server, client, values, topic } = harness();

/** A batch has two records of the tests' size in such a topic. */
const small = { maxBatchBytes: 330 };
const value = (n: number) => String(n).padStart(36);
const numbers = async (name: string) => (await values(name)).map(Number);
const reset = () => Promise.reject(new TypeError("reset"));

function refuse(status: number, code: string, retryAfter = 0): Response {
  const problem = { code, detail: "", outcome: "not-applied", retryable: status === 503 };
  return new Response(JSON.stringify(problem), { status, headers: { "Retry-After": String(retryAfter) } });
}

type Batch = { pid: number; epoch: number; baseSeq: number };
type Line = (batch: Batch, pass: () => Promise<Response>) => Promise<Response>;

/** Returns a client whose batches go through `line`. */
function through(line: Line, options: ClientOptions = {}): Client {
  const send: typeof fetch = (to, init) => {
    const pass = () => fetch(to, { ...init, signal: null });
    return String(to).endsWith("/batches") ? line(JSON.parse(String(init?.body)), pass) : fetch(to, init);
  };
  return new Client(server.url, { ...quiet, fetch: send, ...options });
}

/** Sends records, and returns the offset of each, or the outcome of its error. */
function outcomes(log: Client, name: string, sent: unknown[]): Promise<unknown[]> {
  return Promise.all(sent.map((each) => log.send(name, each).then(({ offset }) => offset, ({ outcome }) => outcome)));
}

describe("batches in flight", { concurrency: true, timeout: 120_000 }, () => {
  test("are five, counted from the oldest without an answer", async () => {
    const [name, answer, sent] = [await topic("five", [], small), gate(), [] as number[]];
    const log = through(async ({ baseSeq }, pass) => {
      sent.push(baseSeq);
      const response = await pass();
      if (baseSeq === 0) await answer;
      return response;
    });
    const acks = outcomes(log, name, upTo(20).map(value));
    await until(async () => (await values(name)).length >= 2).then(() => sleep(300));
    assert.deepEqual(sent, [0, 2, 4, 6, 8]);
    answer.open();
    assert.deepEqual([await acks, await numbers(name)], [upTo(20), upTo(20)]);
  });

  test("are sent again one at a time, in order, and before anything new", async () => {
    const [name, events] = [await topic("again", [], small), [] as string[]];
    let [count, refused] = [0, 0];
    const log = through(async ({ baseSeq }, pass) => {
      if (++count > 5) {
        events.push(`sent ${baseSeq}`);
        return pass().finally(() => events.push(`answered ${baseSeq}`));
      }
      // The oldest fails last. A first attempt that arrived after its retry would be stored, and not be sent again.
      if (baseSeq === 0) return until(() => refused === 3).then(reset);
      if (baseSeq === 4) return reset();
      const refusal = await pass();
      await refusal.clone().text();
      refused++;
      return refusal;
    });
    assert.deepEqual([await outcomes(log, name, upTo(14).map(value)), await numbers(name)], [upTo(14), upTo(14)]);
    assert.deepEqual(events.slice(0, 10), [0, 2, 4, 6, 8].flatMap((seq) => [`sent ${seq}`, `answered ${seq}`]));
  });

  test("get new numbers behind a refused record, so that their late copies store nothing", async () => {
    const [name, late] = [await topic("hole", [], small), [] as (() => Promise<Response>)[]];
    const log = through(async (_, pass) => {
      const response = await pass();
      if (response.ok) for (const copy of [...late]) await copy();
      else late.push(pass);
      return response;
    });
    // The last five records are so long that each is a batch, so the numbers of a late copy would soon fit again.
    const sent = [value(0), "x".repeat(400), ...[1, 2, 3, 4, 5].map((n) => String(n).padStart(100))];
    assert.deepEqual([await outcomes(log, name, sent), await numbers(name)], [[0, "not-applied", 1, 2, 3, 4, 5], upTo(6)]);
  });

  test("are unknown if given up after a retryable refusal, because copies may still arrive", async () => {
    const [name, copies] = [await topic("late-copies", [], small), [] as (() => Promise<Response>)[]];
    const log = through(async (_, pass) => {
      copies.push(pass);
      return refuse(503, "not-ready", 3600);
    });
    const got = await outcomes(log, name, upTo(6).map(value));
    for (const copy of copies) await copy();
    assert.deepEqual([got, await numbers(name)], [Array(6).fill("unknown"), upTo(6)]);
  });

  test("are not applied after a retryable refusal only if a copy would be refused too", async () => {
    const name = await topic("refused-twice");
    const endingWith = (last: Response): Promise<unknown[]> => {
      let attempts = 0;
      return outcomes(through(async () => (attempts++ === 0 ? refuse(503, "not-ready") : last)), name, [0]);
    };
    assert.deepEqual(await endingWith(refuse(403, "forbidden")), ["unknown"]);
    assert.deepEqual(await endingWith(refuse(422, "invalid-argument")), ["not-applied"]);
  });

  test("are not stored twice behind a record that is given up", async () => {
    const name = await topic("given-up", [], small);
    let stored: Promise<unknown> = Promise.resolve();
    const line: Line = ({ epoch, baseSeq }, pass) => {
      if (epoch > 0) return pass();
      const response = stored.then(pass);
      stored = response;
      return baseSeq === 4 ? response : response.then(reset);
    };
    const got = await outcomes(through(line, { giveUpAfter: 0 }), name, upTo(12).map(value));
    const unknown = (count: number) => Array(count).fill("unknown");
    assert.deepEqual([got, await numbers(name)], [[...unknown(4), 4, 5, ...unknown(4), 10, 11], upTo(12)]);
  });

  test("a record that is given up cannot arrive after later ones", async () => {
    const [name, late] = [await topic("fenced"), [] as (() => Promise<Response>)[]];
    const log = through((_, pass) => (late.push(pass) === 1 ? reset() : pass()), { giveUpAfter: 0 });
    assert.deepEqual([await outcomes(log, name, [0]), await outcomes(log, name, [1])], [["unknown"], [0]]);
    await late[0]?.();
    assert.deepEqual(await values(name), [1]);
  });

  test("a record that is given up cannot arrive after later ones if the next record is refused", async () => {
    const [name, late] = [await topic("fenced-twice", [], small), [] as (() => Promise<Response>)[]];
    const log = through((_, pass) => (late.push(pass) === 1 ? reset() : pass()), { giveUpAfter: 0 });
    assert.deepEqual(await outcomes(log, name, [value(0)]), ["unknown"]);
    const got = await outcomes(log, name, ["x".repeat(400), ...[1, 2, 3, 4].map(value)]);
    await late[0]?.();
    assert.deepEqual([got, await numbers(name)], [["not-applied", 0, 1, 2, 3], [1, 2, 3, 4]]);
  });

  test("of a named producer stop at a refused record", async () => {
    const name = await topic("named", [], small);
    const got = await outcomes(new Client(server.url, { producer: "p" }), name, upTo(12).map((n) => (n === 3 ? "x".repeat(400) : value(n))));
    assert.deepEqual([got, await numbers(name)], [[0, 1, 2, ...Array(9).fill("not-applied")], upTo(3)]);
  });

  test("do not overtake a batch whose numbers a copy of the program has used", async () => {
    const name = await topic("copy", [], small);
    let copied: Promise<unknown> | undefined;
    const log = through(async ({ pid, epoch }, pass) => {
      const body = JSON.stringify({ pid, epoch, baseSeq: 0, records: [{ value: -2 }, { value: -1 }] });
      copied ??= fetch(`${server.url}/topics/${name}/partitions/0/batches`, { method: "POST", body, headers: { "Content-Type": "application/json" } });
      return copied.then(pass);
    });
    const got = await outcomes(log, name, upTo(5).map(value));
    assert.deepEqual([got, await numbers(name)], [["not-applied", "not-applied", 2, 3, 4], [-2, -1, 2, 3, 4]]);
  });
});

test("a few records wait for the answer, and then share one request", async () => {
  const [name, answer, sent] = [await topic("few"), gate(), [] as number[]];
  const log = through(({ baseSeq }, pass) => {
    sent.push(baseSeq);
    return answer.then(pass);
  });
  for (const n of upTo(5)) {
    void log.send(name, n);
    await until(() => sent.length > 0).then(() => sleep(5));
  }
  answer.open();
  await log.flush();
  assert.deepEqual([sent, (await all(client().read(name))).length], [[0, 1], 5]);
});
