// A worker commits only after the writes of its client have ended, because its handler may not have awaited them.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "oncelog";
import { gate, harness, quiet, stoppable, until, upTo } from "./harness.js";

const { server, client, topic, values } = harness();
let topics = 0;

/** Returns a closed topic with some records, at whose end a worker returns, and a topic for the results. */
async function newTopics(count: number): Promise<{ input: string; output: string }> {
  const input = await topic(`input-${topics++}`, upTo(count));
  await client().closeTopic(input);
  return { input, output: await topic(`output-${topics++}`, [], { maxBatchBytes: 1000 }) };
}

async function committed(name: string): Promise<number> {
  const { partitions } = await (await fetch(`${server.url}/topics/${name}/consumers/c`)).json();
  return partitions?.[0]?.nextOffset ?? 0;
}

/** Returns a client whose writes to a topic wait for `released`. */
function holdingWrites(output: string) {
  const released = gate();
  const holding: typeof fetch = async (url, init) => {
    if (init?.method === "POST" && `${url}${init.body}`.includes(output)) await released;
    return fetch(url, init);
  };
  return { log: new Client(server.url, { ...quiet, fetch: holding }), released };
}

const writes: Record<string, (log: Client, name: string, value: unknown) => Promise<unknown>> = {
  send: (log, name, value) => log.send(name, value),
  append: (log, name, value) => log.append(name, value),
  appendEach: (log, name, value) => log.appendEach(name, [value], { idempotencyKeyFrom: "digest" }),
  transaction: (log, name, value) => log.transaction((tx) => tx.send(name, value)),
};

describe("a write that the handler does not await", { concurrency: true, timeout: 120_000 }, () => {
  for (const [method, write] of Object.entries(writes)) {
    for (const [kind, concurrency] of [["work", 1], ["work", 4], ["transform", 1]] as const) {
      test(`${method} delays the commit of ${kind} with a concurrency of ${concurrency}`, async () => {
        const { input, output } = await newTopics(1);
        const { log, released } = holdingWrites(output);
        const called = gate();

        const handler = () => {
          void write(log, output, "result");
          called.open();
        };
        const working = log[kind](input, "c", handler, { ...stoppable(), concurrency });
        await called;
        await sleep(500); // a worker that did not wait would commit meanwhile
        const early = await committed(input);
        released.open();
        await working;

        assert.deepEqual([early, await committed(input), await values(output)], [0, 1, ["result"]]);
      });
    }
  }

  test("delays the transaction that stores a transform's results", async () => {
    const [{ input, output }, results] = [await newTopics(1), await topic("results")];
    const { log, released } = holdingWrites(output);
    const called = gate();

    const working = log.transform(input, "c", (_, tx) => {
      tx.send(results, "result");
      void log.send(output, "note");
      called.open();
    }, stoppable());
    await called;
    await sleep(500); // a worker that did not wait would commit meanwhile
    const early = await values(results);
    released.open();
    await working;

    assert.deepEqual([early, await values(results), await values(output)], [[], ["result"], ["note"]]);
  });

  test("does not delay the next calls", async (t) => {
    const { input, output } = await newTopics(20);
    const { log, released } = holdingWrites(output);
    t.after(released.open);
    let calls = 0;

    const working = log.work(input, "c", () => void log.send(output, calls++), stoppable());
    await until(() => calls > 1);
    released.open();
    await working;

    assert.deepEqual(await values(output), upTo(20));
  });

  test("keeps a stopping worker from committing, but not from ending", async (t) => {
    const { input, output } = await newTopics(1);
    const { log, released } = holdingWrites(output);
    t.after(() => {
      released.open();
      return log.flush();
    });
    const [options, lost] = [stoppable(), [] as string[]];

    const handler = () => {
      void log.send(output, "result");
      options.stop();
    };
    await log.work(input, "c", handler, { ...options, onLeaseLost: (_, { message }) => lost.push(message) });

    assert.equal(await committed(input), 0);
    assert.match(lost.join(), /a write before it/);
  });

  test("may fail if the program handles its error", async () => {
    const { input, output } = await newTopics(2);
    const [log, errors] = [client(), [] as unknown[]];

    await log.work(input, "c", () => void log.send(output, "x".repeat(2000)).catch((error) => errors.push(error)), stoppable());

    assert.deepEqual([errors.length, await committed(input)], [2, 2]);
  });

  const failures = {
    "the server refuses it": 'log.send(output, "x".repeat(2000))',
    "the client refuses it": "log.send(output, NaN)",
    "it is a refused append": "log.append(output, NaN)",
    "it is a failed transaction": "log.transaction((tx) => tx.send(output, NaN))",
  };
  for (const [when, write] of Object.entries(failures)) {
    test(`ends the program before any commit is sent if ${when}`, async () => {
      const { input, output } = await newTopics(1);
      const program = `
        import { Client } from "oncelog";
        const [url, input, output] = process.argv.slice(1);
        const log = new Client(url, { fetch: (to, init) => (init.method === "PUT" && console.log("commit"), fetch(to, init)) });
        await log.work(input, "c", () => void ${write});`;

      const running = promisify(execFile)(process.execPath, ["--input-type=module", "-e", program, server.url, input, output]);

      await assert.rejects(running, { code: 1, stdout: "", stderr: /too-large|NaN cannot be JSON/ });
    });
  }
});

test("a worker does not wait for a transaction's function, which may be waiting for the worker", async () => {
  const { input, output } = await newTopics(1);
  const log = client();

  await log.transaction(async (tx) => log.work(input, "c", ({ value }) => tx.send(output, value), stoppable()));

  assert.deepEqual([await committed(input), await values(output)], [1, [0]]);
});
