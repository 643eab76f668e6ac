// What the client concludes from a failure behind a program's own fetch or dispatcher.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "oncelog";
import { expireProducers, gate, harness, quiet } from "./harness.js";

const { server, values, topic } = harness();

const refusal = () => Object.assign(new Error("connect ECONNREFUSED 127.0.0.1:8080"), { code: "ECONNREFUSED" });

/** Returns a fetch that has lost the response to each append, and could not connect for its own retry. */
function retryingFetch(): typeof fetch {
  const send = fetch;
  return async (url, init) => {
    const response = await send(url, init);
    if (!String(url).endsWith("/batches")) return response;
    await response.text();
    throw new TypeError("fetch failed", { cause: refusal() });
  };
}

test("a failed connection proves nothing behind a program's fetch", async () => {
  const name = await topic("option");

  await assert.rejects(new Client(server.url, { ...quiet, giveUpAfter: 0, fetch: retryingFetch() }).append(name, 1), { outcome: "unknown" });

  assert.deepEqual(await values(name), [1]);
});

test("a failed connection proves nothing behind a replaced global fetch", async (t) => {
  const name = await topic("global");
  t.mock.method(globalThis, "fetch", retryingFetch());

  await assert.rejects(new Client(server.url, { ...quiet, giveUpAfter: 0 }).append(name, 1), { outcome: "unknown" });
});

test("a record is still sent again if the server has forgotten its producer during such an outage", async () => {
  const name = await topic("forgotten");
  let isDown = false;
  const viaLink: typeof fetch = (url, init) => (isDown ? Promise.reject(refusal()) : fetch(url, init));
  const outage = gate();
  const log = new Client(server.url, { fetch: viaLink, onRetry: outage.open });
  await log.send(name, 0);

  isDown = true;
  const sent = log.send(name, 1);
  await outage;
  await expireProducers(server.url, name, 0);
  isDown = false;

  await sent;
  assert.deepEqual(await values(name), [0, 1]);
});

test("a failed connection proves nothing behind an interceptor, but it does with a plain agent", async (t) => {
  type Agent = { compose(interceptor: (next: unknown) => unknown): Agent };
  const [host, key] = [globalThis as unknown as Record<symbol, Agent>, Symbol.for("undici.globalDispatcher.2")];
  const log = new Client(server.url, { ...quiet, giveUpAfter: 0 });
  await log.listTopics();
  await server.kill();
  t.after(() => server.start());
  await log.listTopics().catch(() => {}); // uses up the idle connection

  await assert.rejects(log.createTopic("t"), { code: "unreachable", outcome: "not-applied" });

  const plain = host[key] as Agent;
  host[key] = plain.compose((next) => next);
  t.after(() => Object.assign(host, { [key]: plain }));
  await assert.rejects(log.createTopic("t"), { code: "unreachable", outcome: "unknown" });
});
