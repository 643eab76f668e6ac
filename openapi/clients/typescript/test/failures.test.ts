// Whose fault a failure is, and what a failed record's next attempt gets.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, OncelogError, type StoredRecord, type Transaction } from "oncelog";
import { all, bytes, harness, quiet, stoppable, upTo } from "./harness.js";

const { server, client, request, topic, values } = harness();

const workerKinds = [["work", 1], ["work", 4], ["transform", 1]] as const;

/** Returns a client behind a proxy that responds with the `statuses` in turn, and forwards requests while there are none. */
function behindProxy() {
  const statuses: number[] = [];
  const proxy: typeof fetch = async (url, init) => {
    const status = statuses.shift();
    return status ? new Response("<p>Not here</p>", { status }) : fetch(url, init);
  };
  return { statuses, log: new Client(server.url, { ...quiet, fetch: proxy }) };
}

/** Returns a named client that another one has replaced. */
async function fencedClient(producer: string, out: string): Promise<Client> {
  const log = new Client(server.url, { producer });
  await log.place(out);
  await new Client(server.url, { producer }).place(out);
  return log;
}

for (const status of [404, 405, 421, 499]) {
  test(`a proxy's ${status} is retried only on a route that has worked`, async () => {
    const [{ log, statuses }, first, second] = [behindProxy(), await topic(`first-${status}`), await topic(`second-${status}`, [], { partitions: 2 })];
    const final = { code: "foreign-answer", status, retryable: false };
    statuses.push(status);
    await assert.rejects(log.describeTopic(first), final);

    await log.send(first, "before");
    statuses.push(status);
    await log.send(second, "looked up again", { partition: 0 });
    statuses.push(status);
    await log.send(second, "sent again", { partition: 1 });
    assert.deepEqual([statuses, await values(second)], [[], ["looked up again", "sent again"]]);

    statuses.push(status);
    await assert.rejects(log.deleteTopic(first), final, "another method is another route");
    statuses.push(status);
    await assert.rejects(log.describeSource(first), final, "a longer path is another route");
  });
}

test("other refusals stay final on a route that has worked", async () => {
  const [{ log, statuses }, name] = [behindProxy(), await topic("final")];
  await log.describeTopic(name);

  for (const status of [302, 400, 401, 403]) {
    statuses.push(status);
    await assert.rejects(log.describeTopic(name), { status, retryable: false });
  }
  await assert.rejects(log.describeTopic("missing"), { code: "unknown-topic", status: 404, retryable: false });
});

test("a follower outlasts a proxy's 404", async () => {
  const [{ log, statuses }, name] = [behindProxy(), await topic("followed", ["before"])];
  const reader = log.readTopic(name, { follow: true });
  await reader.next();

  statuses.push(404);
  await client().append(name, "after");
  await client().closeTopic(name);

  assert.deepEqual([(await all(reader)).map(({ value }) => value), statuses], [["after"], []]);
});

for (const [kind, concurrency] of workerKinds) {
  const [title, id] = [`${kind} with concurrency ${concurrency}`, `${kind}-${concurrency}`];

  for (const maxAttempts of [1, 10]) {
    test(`${title} and ${maxAttempts} attempts stops without a dead letter if the handler's producer is fenced`, async () => {
      const name = await topic(`fenced-${id}-${maxAttempts}`, ["healthy"]);
      const [out, deadLetterTopic] = [await topic(`${name}-out`), await topic(`${name}-dead`)];
      const [fenced, options] = [await fencedClient(name, out), { ...stoppable(), concurrency, deadLetterTopic, maxAttempts, retryDelayMs: 0 }];
      let calls = 0;
      const handle = async () => {
        calls++;
        await fenced.append(out, 1).catch((cause) => Promise.reject(new Error("billing has failed", { cause })));
      };

      await assert.rejects(client()[kind](name, "c", handle, options), { message: "billing has failed" });
      assert.deepEqual([calls, await values(deadLetterTopic)], [Math.min(maxAttempts, 2), []]);

      const seen: unknown[] = [];
      await client().closeTopic(name);
      await client().work(name, "c", ({ value }) => seen.push(value), stoppable());
      assert.deepEqual(seen, ["healthy"], "the successor gets the record");
    });
  }

  test(`${title} gives retries, onError and the dead letter the stored record, even if it cannot read it again`, async () => {
    const [name, deadLetterTopic] = [await topic(`changed-${id}`), await topic(`changed-${id}-dead`)];
    const stored = { key: new Uint8Array([255]), value: JSON.parse('{"items":[{"n":1}],"__proto__":{"n":1}}'), header: ["trace", "1"] };
    await client().append(name, stored.value, { key: stored.key, headers: { trace: "1" } });
    await client().closeTopic(name);
    const seen: unknown[] = [];
    const noteAndChange = ({ key, value, headers: [header] }: StoredRecord) => {
      seen.push(structuredClone({ key, value, header }));
      const { items, __proto__: member } = value as typeof stored.value;
      items[0].n++;
      member.n++;
      (key as Uint8Array).fill(0);
      header?.fill("changed");
    };
    const handle = (record: StoredRecord) => {
      noteAndChange(record);
      throw new Error("no");
    };
    // A concurrent worker waits for its read, but a serial one goes on with the record that it has.
    const line: typeof fetch = (url, init) => (concurrency === 1 && String(url).includes("/records?") ? Promise.reject(new TypeError("reset")) : fetch(url, init));
    const options = { ...stoppable(), concurrency, deadLetterTopic, maxAttempts: 2, retryDelayMs: 0 };

    await new Client(server.url, { fetch: line })[kind](name, "c", handle, { ...options, onError: (_, record) => noteAndChange(record) });

    for await (const letter of client().read(deadLetterTopic)) noteAndChange(letter);
    assert.deepEqual(seen, upTo(5).map(() => stored));
  });

  test(`${title} does not retry a trimmed record`, async () => {
    const [name, seen, trimmed] = [await topic(`trimmed-${id}`), [] as unknown[], [] as number[]];
    for (const value of ["bad", "good"]) await client().append(name, value, { key: "same" });
    await client().closeTopic(name);
    const options = { ...stoppable(), concurrency, retryDelayMs: 0, onTrimmed: (_: number, records: number) => trimmed.push(records) };
    const handle = async ({ value }: StoredRecord) => {
      if (seen.push(value) > 2) options.stop();
      if (value === "good") return;
      await request("DELETE", `/topics/${name}/partitions/0/records?before=1`, "");
      throw new Error("no");
    };

    await client()[kind](name, "c", handle, options);

    assert.deepEqual([seen, trimmed], [["bad", "good"], [1]]);
  });
}

test("a backlog does not delay the stop of a concurrent worker whose producer is fenced", async () => {
  const [name, out] = [await topic("backlog", upTo(300)), await topic("backlog-out")];
  const [fenced, options] = [await fencedClient(name, out), { ...stoppable(), concurrency: 16, retryDelayMs: 500 }];

  await assert.rejects(client().work(name, "c", () => fenced.append(out, 1), options), { code: "producer-fenced" });
});

test("a worker stops for each way in which a producer refuses all further records", async () => {
  const [name, out, deadLetterTopic] = [await topic("stopped", [0]), await topic("stopped-out", [], { maxBatchBytes: 100 }), await topic("stopped-dead")];
  const [failed, closed] = [new Client(server.url, { producer: "failed" }), client()];
  await assert.rejects(failed.send(out, "x".repeat(200)), { code: "too-large" });
  await closed.close();
  await new Client(server.url, { producer: "import", resume: true }).send(out, "first input");
  const changed = new Client(server.url, { producer: "import", resume: true });

  const handlers: [() => unknown, object][] = [
    [() => failed.send(out, 1), { code: "stopped" }],
    [() => Promise.any([failed.send(out, 1)]), { name: "AggregateError" }],
    [() => closed.send(out, 1), { message: /the client is closed/ }],
    [() => changed.send(out, "another input"), { code: "sequence-reused" }],
  ];
  for (const [handle, error] of handlers) {
    await assert.rejects(client().work(name, "c", handle, { ...stoppable(), deadLetterTopic, maxAttempts: 2, retryDelayMs: 0 }), error);
  }
  assert.deepEqual(await values(deadLetterTopic), []);
});

test("a handler that creates a producer for each call gets another attempt after it was fenced", async () => {
  const [name, out] = [await topic("per-call", ["result"]), await topic("per-call-out")];
  await client().closeTopic(name);
  const producers = [await fencedClient("tenant", out), new Client(server.url, { producer: "tenant" })];

  await client().work(name, "c", ({ value }) => producers.shift()?.send(out, value), { ...stoppable(), retryDelayMs: 0 });

  assert.deepEqual(await values(out), ["result"]);
});

test("whatever else a handler throws counts against its record", async () => {
  const cyclic = new Error("no");
  cyclic.cause = cyclic;
  const thrown = [
    undefined,
    cyclic,
    Object.defineProperty(new Error("no"), "cause", { get: () => assert.fail("this getter throws") }),
    Object.assign(new Error("of another library"), { code: "stopped" }),
    new OncelogError({ code: "too-large", detail: "no", outcome: "not-applied", retryable: false }),
  ];
  const [name, deadLetterTopic] = [await topic("blamed", upTo(thrown.length)), await topic("blamed-dead")];
  await client().closeTopic(name);

  await client().work(name, "c", ({ offset }) => Promise.reject(thrown[offset]), { ...stoppable(), deadLetterTopic, maxAttempts: 1 });

  assert.deepEqual(await values(deadLetterTopic), upTo(thrown.length));
});

test("a key that is sent as text and as bytes stays in order", async () => {
  const [name, events] = [await topic("one-key"), [] as string[]];
  for (const key of ["René", bytes("René"), "anna", bytes("anna")]) await client().append(name, 0, { key });
  await client().closeTopic(name);
  const handle = async ({ offset }: StoredRecord) => {
    events.push(`start ${offset}`);
    await sleep(50);
    events.push(`end ${offset}`);
  };

  await client().work(name, "c", handle, { ...stoppable(), concurrency: 4 });

  for (const first of [0, 2]) assert.ok(events.indexOf(`end ${first}`) < events.indexOf(`start ${first + 1}`), `calls of one key overlap: ${events}`);
});

test("the text [object Object] is a value like any other", async () => {
  const [log, name, text] = [client(), await topic("object-text"), "[object Object]"];

  await log.send(name, text);
  await log.append(name, text);
  await log.appendEach(name, [text], { idempotencyKeyFrom: "digest" });
  await log.transaction((tx: Transaction) => tx.send(name, text));

  assert.deepEqual(await values(name), [text, text, text, text]);
});
