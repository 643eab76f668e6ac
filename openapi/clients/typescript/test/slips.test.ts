// A programmer's slips, as JavaScript lets them pass. Each is put right, refused or gets one warning. Its correct neighbour stays quiet.
// The client gives each warning once in a process, so no two tests may cause the same one.
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type StoredRecord, type Transaction } from "oncelog";
import { all, harness, stoppable, upTo } from "./harness.js";

const { server, client, topic, values } = harness("--push-allow", "127.0.0.1/32");
let topics = 0;

/** Gets a wrong argument past the compiler. */
const slip = (value: unknown) => value as never;
const newTopic = (records: unknown[] = []) => topic(`slips-${topics++}`, records);

/** A worker returns at the end of such a topic. */
async function closedTopic(records: unknown[]): Promise<string> {
  const name = await newTopic(records);
  await client().closeTopic(name);
  return name;
}

/** Returns a function which asserts that the warnings since its last call match some patterns. */
function watchWarnings(t: TestContext): (...patterns: RegExp[]) => void {
  const warnings: string[] = [];
  t.mock.method(console, "warn", (text: string) => warnings.push(text));
  return (...patterns) => {
    const got = warnings.splice(0);
    assert.equal(got.length, patterns.length, `got the warnings ${JSON.stringify(got)}, expected ${patterns.join(", ") || "none"}`);
    for (const [i, pattern] of patterns.entries()) assert.match(String(got[i]), pattern);
  };
}

describe("options that would be ignored", () => {
  const each = { idempotencyKeyFrom: "digest" };
  type Case = [RegExp, (log: Client, name: string) => unknown];

  const refused: Case[] = [
    [/^send has no option idempotencyKey; .*: append, transaction$/, (log, name) => log.send(name, 1, slip({ idempotencyKey: "a" }))],
    [/tx.send has no option idempotencyKey/, (log, name) => log.transaction((tx) => tx.send(name, 1, slip({ idempotencyKey: "a" })))],
    [/append has no option idempotency_key; call it idempotencyKey/, (log, name) => log.append(name, 1, slip({ idempotency_key: "a" }))],
    [/append has no option Idempotency-Key; call it idempotencyKey/, (log, name) => log.append(name, 1, slip({ "Idempotency-Key": "a" }))],
    [/send has no option IdempotencyKey/, (log, name) => log.send(name, 1, slip({ IdempotencyKey: "a" }))],
    [/append has no option idempotenceKey; call it idempotencyKey$/, (log, name) => log.append(name, 1, slip({ key: "k", idempotenceKey: "a" }))],
    [/send has no option IDEMPOTENT/, (log, name) => log.send(name, 1, slip({ IDEMPOTENT: true }))],
    [/transaction has no option idempotencyId/, (log, name) => log.transaction((tx) => tx.send(name, 1), slip({ idempotencyId: "a" }))],
    [/append takes an object .* \{ idempotencyKey: .* String/, (log, name) => log.append(name, 1, slip("a"))],
    [/append takes an object .* Map/, (log, name) => log.append(name, 1, slip(new Map([["idempotencyKey", "a"]])))],
    [/transaction takes an object .* String/, (log, name) => log.transaction((tx) => tx.send(name, 1), slip("a"))],
    [/read has no option start; call it offset/, (log, name) => log.read(name, slip({ start: "latest" }))],
    [/read has no option cursor; .*readTopic/, (log, name) => log.read(name, slip({ cursor: "a" }))],
    [/read has no option key/, (log, name) => log.read(name, slip({ key: "a" }))],
    [/readTopic has no option offset; call it from/, (log, name) => log.readTopic(name, slip({ offset: -1 }))],
    [/readTopic has no option filter; call it where/, (log, name) => log.readTopic(name, slip({ filter: {} }))],
    [/readTopic takes an object .* Date/, (log, name) => log.readTopic(name, slip(new Date()))],
    [/work has no option where/, async (log) => log.work(await closedTopic([]), "c", () => {}, slip({ where: {} }))],
    [/work has no option start; call it from/, async (log) => log.work(await closedTopic([]), "c", () => {}, slip({ start: -1 }))],
    [/listTopics takes an object/, (log) => log.listTopics(slip("a"))],
    [/createDurableTicket takes an object/, (log) => log.createDurableTicket("a", slip(1000))],
    [/erase takes an object/, (log, name) => log.erase(name, 0, [0], slip("a"))],
    [/listDeadLetters has no option partition/, (log, name) => log.listDeadLetters(name, "c", slip({ partition: 0 }))],
    [/dismissAllDeadLetters has no option offset/, (log, name) => log.dismissAllDeadLetters(name, "c", slip({ key: "a", offset: 0 }))],
  ];

  for (const [message, call] of refused) {
    test(message.source, async (t) => {
      const [assertWarnings, name] = [watchWarnings(t), await newTopic()];

      await assert.rejects(async () => call(client(), name), { name: "TypeError", message });

      assert.deepEqual(await values(name), []);
      assertWarnings();
    });
  }

  const once = { idempotencyKey: "a" };
  const harmless: Case[] = [
    [/ send ignores the option content_type; call it contentType/, (log, name) => log.send(name, 1, slip({ content_type: "a/b" }))],
    [/tx.send ignores the option idempotencyKey/, (log, name) => log.transaction((tx) => tx.send(name, 1, slip(once)), once)],
    [/appendEach ignores the option headers/, (log, name) => log.appendEach(name, [1], slip({ ...each, headers: {} }))],
    [/appendEach ignores the option idempotencyKey/, (log, name) => log.appendEach(name, [1], slip({ ...each, ...once }))],
    [/transform ignores the option retry_delay; call it retryDelayMs/, async (log) => log.transform(await closedTopic([]), "c", () => {}, slip({ retry_delay: 1 }))],
    [/work ignores the option start; call it from/, async (log) => log.work(await closedTopic([]), "c", () => {}, slip({ start: "08:00", port: 3000 }))],
    [/new Client ignores the option give_up_after/, () => new Client(server.url, slip({ give_up_after: 1 }))],
    [/createTicket ignores the option ttl_ms/, (log, name) => log.createTicket(name, slip({ ttl_ms: 1000 }))],
  ];

  for (const [pattern, call] of harmless) {
    test(pattern.source, async (t) => {
      const [assertWarnings, name] = [watchWarnings(t), await newTopic()];
      for (const _ of upTo(2)) await call(client(), name);
      assertWarnings(pattern);
    });
  }

  test("a refused send fails like any other record", async (t) => {
    const [assertWarnings, name] = [watchWarnings(t), await newTopic()];
    const log = new Client(server.url, { producer: "refused-option", resume: true });

    await assert.rejects(log.send(name, 1, slip(once)), TypeError);
    await assert.rejects(log.send(name, 2), { code: "stopped" });
    await assert.rejects(log.close(), TypeError);
    assertWarnings(/has stopped/);
  });

  test("a stored record, a program's own fields and unset options are no slips", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic([1])];
    const [record] = await all(log.read(name, { raw: true }));

    for (const options of [record, { key: "a", created_at: 1 }, { cursor: undefined }, { contentType: "a/b", content_type: "a/b" }, false]) {
      await log.send(name, "text", slip(options));
      await log.append(name, "text", slip(options));
      await log.transaction((tx) => tx.send(name, "text", slip(options)));
    }
    assertWarnings();
  });

  test("a record or a configuration may hold other methods' options, except an idempotency key", async (t) => {
    const [assertWarnings, name] = [watchWarnings(t), await newTopic([1, 2])];
    const configuration = { topic: name, giveUpAfter: 60_000, concurrency: 4 };
    const log = new Client(server.url, configuration);
    const [, record] = await all(log.read(name));

    assert.deepEqual(await all(log.read(name, slip(record))), [record]);
    assertWarnings();

    await log.send(name, 1, slip({ ...record, idempotency_key: "a" }));
    assertWarnings(/ send ignores the option idempotency_key/);
  });

  test("a name like an idempotency key is accepted beside the real one, and among a program's own fields", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic()];

    await log.append(name, 1, slip({ ...once, idempotent: true }));
    assertWarnings();

    await log.append(name, 2, slip({ total: 5, idempotencyToken: "a" }));
    assertWarnings(/append ignores the option idempotencyToken/);
    assert.deepEqual(await values(name), [1, 2]);
  });

  test("another method's option that is not set is no slip", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic()];

    for (const unset of [undefined, null, false, ""]) await log.send(name, 1, slip({ key: "a", "idempotency-key": unset, concurrency: unset }));
    assertWarnings();
  });

  test("one object may hold the settings of a client and of its worker", async (t) => {
    const [assertWarnings, name] = [watchWarnings(t), await closedTopic([1])];

    for (const settings of [{ giveUpAfter: 60_000, concurrency: 4, maxAttempts: 3 }, { leaseMs: 60_000 }]) {
      await new Client(server.url, slip(settings)).work(name, "c", () => {}, settings);
    }
    assertWarnings();
  });

  test("the index that Array.map passes is no slip, unlike another number", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic()];

    await Promise.all([1, 2].map(slip(log.send.bind(log, name))));
    await Promise.all([1, 2].map(slip(log.append.bind(log, name))));
    await log.transaction((tx) => [1, 2].map(slip(tx.send.bind(tx, name))));
    for (const method of [log.read, log.readTopic]) [name, name].map(slip(method), log);
    assertWarnings();

    await assert.rejects(log.append(name, 1, slip(17)), /append takes an object/);
  });

  test("a log that sends its lines with the same slip does not loop", async (t) => {
    const [log, name] = [client(), await newTopic()];
    const send = (value: string) => log.send(name, value, slip({ follow: true }));
    t.mock.method(console, "warn", () => send("warning"));

    await send("record");
    assert.deepEqual(await values(name), ["warning", "record"]);
  });
});

describe("settings that JSON would lose", () => {
  const [place, filter] = ["body:/tenant", { "body:/tenant": ["acme"] }];

  /** The push posts nothing, because its topic stays empty. */
  async function filteredPush() {
    const [log, name, url] = [client(), await newTopic(), `${server.url}/healthz`];
    await log.setPush(name, "shop", { url, filter, headers: slip({ Optional: undefined }) });
    return { log, name };
  }

  test("a filter that would lose a condition is refused", async (t) => {
    const assertWarnings = watchWarnings(t);
    const { log, name } = await filteredPush();
    const refusal = { name: "TypeError", message: /filter|body:\/tenant/ };

    for (const wrong of [new Map(Object.entries(filter)), Promise.resolve(filter), () => true, { [place]: [undefined] }, { [place]: new Set(["acme"]) }]) {
      await assert.rejects(log.setPush(name, "shop", { url: server.url, filter: slip(wrong) }), refusal);
      await assert.rejects(log.updatePush(name, "shop", { filter: slip(wrong) }), refusal);
    }
    await assert.rejects(log.setPush(name, "shop", { url: server.url, filter: slip({ [place]: undefined }) }), refusal);

    assert.deepEqual((await log.describePush(name, "shop")).filter, filter);
    assertWarnings();
  });

  test("a change refuses NaN and Headers, warns of an undefined place, and accepts null", async (t) => {
    const assertWarnings = watchWarnings(t);
    const { log, name } = await filteredPush();

    await log.updatePush(name, "shop", { filter: slip({ key: undefined }), rate: 5 });
    assertWarnings(/ignores key in filter/);

    await assert.rejects(log.updatePush(name, "shop", { rate: Number.NaN }), { name: "TypeError", message: /rate is NaN/ });
    await assert.rejects(log.updatePush(name, "shop", { headers: slip(new Headers({ Tenant: "acme" })) }), /the Headers in headers/);
    assert.equal((await log.describePush(name, "shop")).rate, 5);

    await log.updatePush(name, "shop", { filter: { [place]: null }, rate: null, timeoutMs: undefined });
    assertWarnings();
  });
});

describe("names, keys and numbers of another type", () => {
  test("a name that is not set is refused", async (t) => {
    const [assertWarnings, name] = [watchWarnings(t), await closedTopic([1])];

    await client().work(name, "undefined", () => {});
    assertWarnings();

    await assert.rejects(client().work(name, slip(undefined), () => {}), /name of a consumer is undefined/);
    await assert.rejects(client().send(slip(undefined), 1), /name of a topic is undefined/);
    await assert.rejects(client().transaction((tx) => tx.send(slip(null), 1)), /name of a topic is null/);
    assert.throws(() => new Client(server.url, { producer: slip(null) }), /name of a producer is null/);
  });

  test("replicas with an empty member get names of their own", async () => {
    const [name, members] = [await closedTopic([1]), new Set<string>()];
    const recording: typeof fetch = (url, init) => {
      if (String(url).endsWith("/claim")) members.add(JSON.parse(String(init?.body)).member.split("-")[0]);
      return fetch(url, init);
    };

    for (const member of ["", "", null, null, "mine", "mine"]) {
      await new Client(server.url, { fetch: recording }).work(name, "c", () => {}, { member: slip(member) });
    }
    assert.equal(members.size, 5, `got the members ${[...members]}, expected four random ones and "mine"`);
  });

  test("a topic's name as a number is the same topic", async () => {
    const [name, log] = [await topic("17"), client()];
    await log.send(name, "same");
    await log.send(slip(17), "same");
    assert.deepEqual(await values(name), ["same", "same"]);

    await new Client(server.url, { producer: "numbers" }).send(name, 1);
    assert.equal((await new Client(server.url, { producer: "numbers" }).place(slip(17))).nextSeq, 1);

    const last = log.send(slip(17), "last");
    await log.closeTopic(slip(17));
    assert.equal((await last).offset, 3);
  });

  test("place refuses a partition that is no integer", async () => {
    const [name, log] = [await newTopic(), new Client(server.url, { producer: "places" })];
    await log.send(name, 1);

    for (const partition of ["0", null, { partition: 0 }]) await assert.rejects(log.place(name, slip(partition)), /must be an integer/);
    assert.equal((await log.place(name, 0)).nextSeq, 1);
  });

  test("a key that would be turned into another text is refused", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic()];
    const appendWith = (key: unknown, id: number) => log.appendEach(name, [{ id }], { idempotencyKeyFrom: "/id", key: slip(key) });

    for (const [id, key] of [null, 17, Buffer.from("anna")].entries()) await appendWith(key, id);
    assert.deepEqual((await all(log.read(name))).map(({ key }) => key), [null, "17", "anna"]);
    assertWarnings();

    await assert.rejects(appendWith(Uint8Array.of(1, 2), 3), /key must be a string or undefined, not Uint8Array/);
    await assert.rejects(all(log.readTopic(name, { key: slip(null) })), /key must be a string or undefined, not Null/);
    await assert.rejects(all(log.read(name, { contains: slip(null) })), /contains must be a string/);
    await assert.rejects(log.listDeadLetters(name, "c", { key: slip({}) }), /key must be a string or undefined, not Object/);
  });

  test("a record key that is NaN is refused in a URL too", async () => {
    const [log, name, key] = [client(), await newTopic(), slip(Number.NaN)];

    await assert.rejects(log.appendEach(name, [1], { idempotencyKeyFrom: "digest", key }), { name: "TypeError", message: /key is NaN/ });
    await assert.rejects(all(log.readTopic(name, { key })), { name: "TypeError", message: /key is NaN/ });

    assert.deepEqual(await values(name), []);
  });

  test("headers that are no pairs, or are NaN, are refused", async () => {
    const [log, name] = [client(), await newTopic()];

    await assert.rejects(log.append(name, 1, { headers: slip([{ name: "trace", value: "abc" }]) }), /headers must be an object/);
    await assert.rejects(log.append(name, 2, { headers: slip(["trace", "abc"]) }), /headers must be an object/);
    await assert.rejects(log.append(name, 3, { headers: slip({ attempt: Number.NaN }) }), /header attempt is NaN/);

    assert.deepEqual(await values(name), []);
  });

  for (const option of ["retryDelayMs", "leaseMs", "maxRecords"]) {
    for (const value of [Number.NaN, null]) {
      test(`a worker with ${option}: ${value} handles its records`, async (t) => {
        const [assertWarnings, name] = [watchWarnings(t), await closedTopic([1, 2])];
        let calls = 0;

        await client().work(name, "c", () => assert.ok(calls++ > 0), { ...stoppable(), [option]: value });

        assert.equal(calls, 3);
        assertWarnings(...(value === null ? [] : [new RegExp(`${option} is NaN, so the client uses \\d+;`)]));
      });
    }
  }

  test("a client with giveUpAfter: NaN gets a warning, and never gives up", (t) => {
    const assertWarnings = watchWarnings(t);
    for (const giveUpAfter of [0, Infinity, Number.NaN]) new Client(server.url, { giveUpAfter });
    assertWarnings(/giveUpAfter is NaN, so the client uses Infinity/);
  });

  test("a worker that could handle no record is refused", async () => {
    const name = await closedTopic([1]);
    for (const maxRecords of [0, -1]) {
      await assert.rejects(client().work(name, "c", () => {}, { ...stoppable(), concurrency: 4, maxRecords }), /maxRecords must be at least 1/);
    }
    await assert.rejects(client().work(name, "c", slip(undefined), stoppable()), /handler must be a function/);
  });
});

describe("what a handler returns", () => {
  type Handler = (record: StoredRecord, tx: Transaction) => unknown;
  const skipped = new Set<unknown>();
  let count = 1;

  const cases: [kind: "work" | "transform", what: string, Handler][] = [
    ["work", "a list of promises", () => [Promise.resolve()]],
    ["work", "a report of failures", () => Promise.allSettled([Promise.reject(new Error("noted"))])],
    ["work", "an object", ({ value }) => ({ value })],
    ["transform", "no results, without taking tx", ({ value }) => (value === 1 ? null : [undefined, false])],
    ["transform", "a status, although it never sends", (_record, _tx) => "skipped"],
    ["transform", "an object after a send through a rest parameter", ({ value }, ...[tx]) => (value === 1 ? tx.send("out", value) : { value })],
    ["transform", "an object before a send through a rest parameter", ({ value }, ...rest) => (value === 2 ? rest[0].send("out", value) : { value })],
    ["transform", "an object before a send through an optional parameter", ({ value }, tx = slip(null)) => (value === 2 ? tx.send("out", value) : { value })],
    ["transform", "a status, with a comment among its parameters", (_record /* the input */, _tx = slip(null)) => "skipped"],
    ["transform", "false for a skipped record", ({ value }, tx) => value === 2 && tx.send("out", value)],
    ["transform", "a count of skipped records", ({ value }, tx) => (value === 2 ? tx.send("out", value) : count++)],
    ["transform", "a set of skipped records", ({ value }, tx) => (value === 2 ? tx.send("out", value) : skipped.add(value))],
    ["transform", "a list of no results", ({ value }, tx) => Promise.all([value].map(async (n) => n === 2 && tx.send("out", n)))],
    ["transform", "an object before a later send", ({ value }, tx) => (value === 2 ? tx.send("out", value) : { value })],
    ["transform", "an object after an earlier send", ({ value }, tx) => (value === 1 ? tx.send("out", value) : { value })],
  ];

  for (const [n, [kind, what, handler]] of cases.entries()) {
    test(`${kind} accepts ${what}`, async (t) => {
      const [assertWarnings, name] = [watchWarnings(t), await closedTopic([1, 2])];
      await topic("out");
      await client()[kind](name, `c${n}`, slip(handler), stoppable());
      assertWarnings();
    });
  }

  const mistakes: Record<string, Handler> = {
    "returns an object without taking tx": ({ value }) => ({ value }),
    "returns a list of texts without taking tx": async ({ value }) => [`${value}`],
    "returns a number without taking tx": ({ value }) => Number(value) * 2,
    "returns a field named arguments": (record) => ({ arguments: Object(record.value).arguments ?? "no arguments" }),
    "returns the rest of its record": ({ key: _key, ...rest }) => rest,
    "gives its result an idempotency key": ({ value }, tx) => tx.send("out", value, slip({ idempotencyKey: "a" })),
  };
  for (const [what, handler] of Object.entries(mistakes)) {
    test(`a transform that ${what} stops before it commits`, async () => {
      const [name, deadLetterTopic] = [await closedTopic([1, 2]), await newTopic()];
      const options = { ...stoppable(), deadLetterTopic, maxAttempts: 1 };

      await assert.rejects(client().transform(name, "c", handler, options), { name: "TypeError", message: /tx\.send/ });

      const left: unknown[] = [];
      await client().work(name, "c", ({ value }) => left.push(value), options);
      assert.deepEqual([left, await values(deadLetterTopic)], [[1, 2], []]);
    });
  }

  const failures = {
    "an error": () => new Error("declined"),
    "a list of promises, one of which fails": () => [Promise.resolve(), sleep(10).then(() => Promise.reject(new Error("declined")))],
    // biome-ignore lint/suspicious/noThenProperty: it stands for a database library's query
    "a list with a failing query that is no promise": () => [{ then: (_: unknown, reject: (error: Error) => void) => reject(new Error("declined")) }],
  };
  for (const kind of ["work", "transform"] as const) {
    for (const [what, handler] of Object.entries(failures)) {
      test(`${kind} counts ${what} as a failed attempt`, async (t) => {
        t.mock.method(console, "warn", () => {});
        const [name, deadLetterTopic] = [await closedTopic([1, 2]), await newTopic()];

        await client()[kind](name, "c", handler, { ...stoppable(), deadLetterTopic, maxAttempts: 1 });

        assert.deepEqual(await values(deadLetterTopic), [1, 2]);
      });
    }
  }

  test("a transform that sends rarely gets no warning", async (t) => {
    const [assertWarnings, name, alerts] = [watchWarnings(t), await closedTopic(upTo(300)), await newTopic()];

    await client().transform(name, "rare", ({ value }, tx) => (value === 299 ? tx.send(alerts, value) : { changes: 1 }), stoppable());

    assert.deepEqual(await values(alerts), [299]);
    assertWarnings();
  });

  for (const kind of ["work", "transform"] as const) {
    test(`${kind} searches only the start of a long array`, async () => {
      let reads = 0;
      const long = Object.defineProperty(upTo(10_000).map(() => true), 9_999, { get: () => reads++ >= 0 });

      await client()[kind](await closedTopic([1, 2]), "c", ({ value }) => (value === 1 ? long : [long]), stoppable());
      assert.equal(reads, 0, `the array's last item was read ${reads} times, expected never`);
    });
  }

  test("a transaction fails with a returned error, awaits a list of promises, and ignores another value", async (t) => {
    const [assertWarnings, log, name] = [watchWarnings(t), client(), await newTopic()];

    const declined = log.transaction((tx) => {
      tx.send(name, "never");
      return new Error("declined");
    });
    await assert.rejects(declined, /declined/);
    await log.transaction((tx) => [sleep(10).then(() => tx.send(name, "late"))]);
    await log.transaction((..._wrapped) => ({ isStoredAlready: true }));

    assert.deepEqual(await values(name), ["late"]);
    assertWarnings();
  });
});

describe("a reader that is used again", () => {
  test("loops that share a reader, come after its end, or are cancelled from outside do not fail", async (t) => {
    const [assertWarnings, name] = [watchWarnings(t), await newTopic(upTo(9))];
    const shared = client().readTopic(name);
    const shares = await Promise.all(upTo(3).map(() => all(shared)));
    await shared.return();
    assert.deepEqual([shares.flat().length, await all(shared)], [9, []]);

    const follower = client().read(name, { follow: true });
    for await (const _ of follower) await follower.return();

    const aborted = client().read(name, { signal: AbortSignal.abort() });
    await Promise.allSettled([all(aborted), aborted.next().then(() => aborted.next())]);
    assertWarnings();
  });

  for (const [method, advice] of [["read", /with the offset/], ["readTopic", /with the cursor/]] as const) {
    test(`${method} throws after a break and after an error`, async () => {
      const left = client()[method](await newTopic([1, 2]));
      for await (const _ of left) break;
      await assert.rejects(all(left), new RegExp(`left early.*${advice.source}`));

      for (const name of ["missing", ""]) {
        const failed = client()[method](name);
        await assert.rejects(all(failed), /unknown-topic|must not be empty/);
        await assert.rejects(all(failed), /cannot continue after an error/);
      }
    });
  }
});

test("a transaction refuses a record after its function has returned, and stores nothing if a record is refused", async () => {
  const [log, name] = [client(), await newTopic()];
  let kept: Transaction | undefined;
  await log.transaction((tx) => {
    kept = tx;
  });
  assert.throws(() => kept?.send(name, 1), /the transaction has ended/);

  await assert.rejects(log.transaction((tx) => [tx.send(name, 1), tx.send(name, Number.NaN)]), /NaN cannot be JSON/);
  await assert.rejects(log.transaction((tx) => [tx.send(name, 1), tx.send("misspelt", 2)]), { code: "unknown-topic" });
  assert.deepEqual(await values(name), []);
});

test("a worker's log shows why the server has refused its commit", async (t) => {
  const [assertWarnings, name] = [watchWarnings(t), await closedTopic([1])];
  const refusal = { code: "consumer-fenced", detail: "the server's explanation", outcome: "not-applied", retryable: false };

  for (const concurrency of [1, 4]) {
    let commits = 0;
    const refusingOnce: typeof fetch = async (url, init) =>
      init?.method === "PUT" && commits++ === 0 ? Response.json(refusal, { status: 409 }) : fetch(url, init);
    await new Client(server.url, { fetch: refusingOnce }).work(name, `c${concurrency}`, () => {}, { ...stoppable(), concurrency });
    assertWarnings(/a commit was not confirmed.*the server's explanation/);
  }
});
