// `flush` and `close` wait for every kind of write, so that a program may exit right after them.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { gate, harness } from "./harness.js";

const { server, client, topic, values } = harness();

/** Runs some code with a client `log`, and then exits at once. */
function runAndExit(code: string) {
  const program = `import { Client } from "oncelog"; const log = new Client("${server.url}"); ${code}; process.exit(0);`;
  return spawnSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8" });
}

for (const method of ["flush", "close"]) {
  const writes = {
    append: "log.append(topic, 1)",
    appendEach: 'log.appendEach(topic, [1], { idempotencyKeyFrom: "digest" })',
    transaction: "log.transaction((tx) => tx.send(topic, 1))",
    "async-transaction": "log.transaction(async (tx) => tx.send(topic, 1))",
  };
  for (const [kind, write] of Object.entries(writes)) {
    test(`${method} waits for a write that nobody awaits: ${kind}`, async () => {
      const name = await topic(`${method}-${kind}`);

      const { status } = runAndExit(`const topic = "${name}"; ${write}; await log.${method}()`);

      assert.deepEqual([status, await values(name)], [0, [1]]);
    });
  }
}

test("an exit after close does not hide the failure of an append that nobody awaits", () => {
  for (const [write, error] of [['log.append("missing", 1)', /unknown-topic/], ['log.append("t", NaN)', /NaN/]] as const) {
    const { status, stderr } = runAndExit(`${write}; await log.close()`);

    assert.equal(status, 1);
    assert.match(stderr, error);
  }
});

test("flush leaves an append's error to its promise, even with fake timers", async (t) => {
  const log = client();
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const refused = assert.rejects(log.append("missing", 1), { code: "unknown-topic" });

  await log.flush();

  await refused;
});

test("flush waits for an append before it throws the error of a send", async () => {
  const [log, name] = [client(), await topic("after-error")];
  await assert.rejects(log.send("missing", 1));
  let isStored = false;
  void log.append(name, 1).then(() => {
    isStored = true;
  });

  await assert.rejects(log.flush(), { code: "unknown-topic" });

  assert.ok(isStored);
});

test("flush does not wait for a transaction whose function is running, even if that is its caller", async () => {
  const [log, name, released] = [client(), await topic("running"), gate()];
  const stored = log.transaction(async (tx) => {
    await log.flush();
    await released;
    tx.send(name, 1);
  });

  await log.flush();
  released.open();

  assert.equal((await stored)[0]?.offset, 0);
});

test("each of many flushes waits for its own append, in any order of the responses", async () => {
  const [log, name] = [client(), await topic("many-flushes")];
  const stored = new Set<number>();

  await Promise.all(
    Array.from({ length: 2000 }, async (_, n) => {
      const append = log.append(name, n).then(() => stored.add(n));
      await log.flush();
      assert.ok((await Promise.race([append, new Promise((end) => setImmediate(end, "late"))])) !== "late");
    }),
  );

  assert.equal(stored.size, 2000);
});
