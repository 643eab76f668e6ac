// A named producer that stops says so once, also to a program that ignores the results of `send`.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client, type ClientOptions } from "oncelog";
import { harness, quiet, upTo } from "./harness.js";

const { server, client, topic, values } = harness();

/** Returns a client whose link can go down, a `send` that ignores its result, and the warnings so far. */
function careless(t: TestContext, options: ClientOptions) {
  const warn = t.mock.method(console, "warn", () => {});
  const link = { isDown: false };
  const viaLink: typeof fetch = (to, init) => (link.isDown ? Promise.reject(new Error("ECONNREFUSED")) : fetch(to, init));
  const log = new Client(server.url, { ...quiet, giveUpAfter: 0, fetch: viaLink, ...options });

  return {
    log,
    link,
    send: (name: string, value: unknown, partition = 0) => log.send(name, value, { partition }).catch(() => {}),
    warnings: () => warn.mock.calls.map((call) => String(call.arguments[0])),
  };
}

function assertOneWarning(warnings: string[], pattern: RegExp): void {
  assert.equal(warnings.length, 1, `got the warnings ${JSON.stringify(warnings)}, expected one`);
  assert.match(String(warnings[0]), pattern);
}

for (const [resume, where] of [[false, "to partition 0 of outage-false"], [true, "at all"]] as const) {
  test(`an outage stops a producer with one warning if resume is ${resume}`, async (t) => {
    const name = await topic(`outage-${resume}`, [], { partitions: 2 });
    const { link, send, warnings } = careless(t, { producer: name, resume });
    await send(name, "before");

    for (const isDown of [true, false]) {
      link.isDown = isDown;
      for (const n of upTo(4)) await send(name, "lost", n % 2);
    }

    assert.deepEqual(await values(name), ["before"]);
    assertOneWarning(warnings(), new RegExp(`"${name}" has stopped.*${where}.*new client.*unreachable`));
  });
}

const causes: Record<string, (name: string) => [topic: string, value: unknown]> = {
  "unknown-topic": () => ["nowhere", 1],
  NaN: (name) => [name, Number.NaN],
  "sequence-reused": (name) => [name, "changed"],
};

for (const [cause, record] of Object.entries(causes)) {
  test(`an import that stops at ${cause} warns once`, async (t) => {
    const name = await topic(`cause-${cause}`);
    await new Client(server.url, { producer: name, resume: true }).send(name, "first");
    const { send, warnings } = careless(t, { producer: name, resume: true });

    await send(...record(name));
    await send(name, "later");

    assertOneWarning(warnings(), new RegExp(`has stopped.*at all.*${cause}`));
  });
}

test("a producer without a name goes on after an outage, and does not warn", async (t) => {
  const name = await topic("unnamed");
  const { link, send, warnings } = careless(t, {});

  for (const [n, isDown] of [false, true, false].entries()) {
    link.isDown = isDown;
    await send(name, n);
  }

  assert.deepEqual([await values(name), warnings()], [[0, 2], []]);
});

test("the end of a stream is no stop", async (t) => {
  const name = await topic("ended");
  const { log, send, warnings } = careless(t, { producer: name });
  await send(name, 1);

  await client().closeTopic(name);

  await assert.rejects(log.send(name, 2), { code: "topic-closed" });
  assert.deepEqual(warnings(), []);
});

test("the records behind the end of a stream are no stop", async (t) => {
  const name = await topic("ended-with-backlog");
  let behind: Promise<unknown> | undefined;
  const sendBehindRefusal: typeof fetch = async (to, init) => {
    const response = await fetch(to, init);
    if (response.status === 409) behind ??= log.send(name, 3).catch((error) => error.code);
    return response;
  };
  const { log, send, warnings } = careless(t, { producer: name, fetch: sendBehindRefusal });
  await send(name, 1);
  await client().closeTopic(name);

  await assert.rejects(log.send(name, 2), { code: "topic-closed" });

  assert.deepEqual([await behind, warnings()], ["stopped", []]);
});
