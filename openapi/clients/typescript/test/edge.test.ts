// An edge function keeps its client between invocations, but the requests of an invocation that has ended never settle.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client } from "oncelog";
import { gate, harness, upTo } from "./harness.js";

const { server, topic, values } = harness();
before(() => Object.assign(globalThis, { EdgeRuntime: "edge-runtime" }));
after(() => Reflect.deleteProperty(globalThis, "EdgeRuntime"));

/** Returns a client whose first request with a method never ends, and a promise for the start of that request. */
function droppingFirst(method: string) {
  const dropped = gate();
  let hasDropped = false;
  const dropping: typeof fetch = (url, init) => {
    if (hasDropped || init?.method !== method) return fetch(url, init);

    hasDropped = true;
    dropped.open();
    return new Promise(() => {});
  };
  return { log: new Client(server.url, { fetch: dropping }), dropped };
}

for (const [request, method] of [["lookup", "GET"], ["write", "POST"]] as const) {
  test(`appends, transactions and flush do not wait for an earlier invocation's ${request}`, { timeout: 20_000 }, async (t) => {
    const [{ log, dropped }, name] = [droppingFirst(method), await topic(request)];
    t.mock.timers.enable({ apis: ["setTimeout"] }); // an invocation's timers are dropped too
    void log.append(name, "dropped");
    await dropped;
    await new Promise(setImmediate);

    await log.append(name, 1);
    await log.transaction((tx) => tx.send(name, 2));
    await log.flush();

    assert.deepEqual(await values(name), [1, 2]);
  });
}

test("appends that are made together share a lookup", async (t) => {
  const [counted, name] = [t.mock.fn(fetch), await topic("together")];
  const log = new Client(server.url, { fetch: counted });

  await Promise.all(upTo(30).map((n) => log.append(name, n)));

  assert.equal(counted.mock.callCount(), 31);
});

test("place counts a record whose lookup is slower than its own", async () => {
  const [name, released] = [await topic("placed"), gate()];
  let lookups = 0;
  const slowAtFirst: typeof fetch = async (url, init) => {
    const isLookup = init?.method === "GET";
    if (isLookup && ++lookups === 1) await released;
    else if (isLookup) setTimeout(released.open, 200);
    return fetch(url, init);
  };
  const log = new Client(server.url, { producer: name, fetch: slowAtFirst });
  void log.send(name, 1);
  await new Promise(setImmediate);

  assert.equal((await log.place(name)).nextSeq, 1);
});
