// Generators in place of handlers and of the functions of transactions, and results that only look like one.
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import type { components, StoredRecord } from "oncelog";
import { harness, stoppable, upTo } from "./harness.js";

const { server, client, values, topic } = harness();

type Handler = (record: StoredRecord<number>, tx?: unknown) => unknown;

function* generator() {
  yield;
}

async function* asyncGenerator() {
  yield;
}

const generators: Record<string, () => unknown> = {
  generator,
  "async generator": asyncGenerator,
  "bound function": generator.bind(null),
  wrapper: () => generator(),
  "async wrapper": async () => asyncGenerator(),
  "compiled generator": () => ({ next() {}, throw() {}, return() {} }),
};

for (const [kind, method, concurrency] of [["serial", "work", 1], ["concurrent", "work", 4], ["transform", "transform", 1]] as const) {
  /** Runs a worker to the end of a topic with three records. Any failed attempt would make a dead letter. */
  async function run(name: string, handler: Handler) {
    const input = await topic(`${kind}-${name.replaceAll(" ", "-")}`, upTo(3));
    const deadLetterTopic = await topic(`${input}-dead`);
    await client().closeTopic(input);

    const options = { ...stoppable(), concurrency, deadLetterTopic, maxAttempts: 1 };
    const error = await client()[method](input, "c", handler, options).catch((error: unknown) => error);

    const consumer: Partial<components["schemas"]["Consumer"]> = await (await fetch(`${server.url}/topics/${input}/consumers/c`)).json();
    const { nextOffset = 0, done = "" } = consumer.partitions?.[0] ?? {};
    return { error, stored: { nextOffset, done, letters: await values(deadLetterTopic) } };
  }

  async function assertStops(name: string, handler: Handler, nextOffset = 0) {
    const { error, stored } = await run(name, handler);
    assert.ok(error instanceof TypeError, `${name}: got ${error}, want a TypeError`);
    assert.match(String(error), /^TypeError: the handler .* a generator/);
    assert.deepEqual(stored, { nextOffset, done: "", letters: [] }, name);
  }

  test(`a generator stops a ${kind} worker`, async () => {
    for (const [name, handler] of Object.entries(generators)) await assertStops(name, handler);
    await assertStops("failing parameter", function* ({ key }, _length = (key as string).length) {
      yield;
    });
  });

  test(`a ${kind} worker commits the records before a generator`, () => assertStops("last", ({ value }) => value === 2 && generator(), 2));

  test(`a ${kind} worker ignores other results`, async () => {
    const anyMethod = new Proxy({}, { get: (_, name) => (name === "then" ? undefined : () => {}) });
    for (const [name, results] of Object.entries({
      collections: [[1], new Map(), new Map().keys()],
      streams: [Readable.from([]), new Blob([]).stream(), anyMethod],
    })) {
      assert.deepEqual(await run(name, ({ value }, _tx) => results[value]), { error: undefined, stored: { nextOffset: 3, done: "", letters: [] } });
    }
  });
}

test("a transaction refuses a generator, and stores nothing", async () => {
  const name = await topic("transaction");
  for (const fill of Object.values(generators)) {
    await assert.rejects(client().transaction(fill), { name: "TypeError", message: /transaction's function has returned a generator/ });
  }

  const partly = client().transaction((tx) => {
    tx.send(name, 1);
    return generator();
  });
  await assert.rejects(partly, TypeError);
  assert.deepEqual(await values(name), []);
});
