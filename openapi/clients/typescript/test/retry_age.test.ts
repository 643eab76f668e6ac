// A late retry of a producer's first batch says how old it is, because Kafka may have forgotten the producer.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client } from "oncelog";
import { asGateway, harness, quiet, startProxy, stopClock, until, upTo } from "./harness.js";

const { server, topic, values } = harness();

const aDayMs = 86_400_000;

/** Stops both clocks, and returns a function that moves only the wall clock, as a suspension does. */
function suspendable(t: TestContext): () => void {
  stopClock(t);
  let now = Date.now();
  t.mock.method(Date, "now", () => now);
  return () => {
    now += aDayMs;
  };
}

/** Returns a client of a gateway, and the header of each batch. `respond` gets the number of each, and the server's response. */
function gateway(respond: (number: number, response: Response) => Response) {
  const ages: (string | null)[] = [];
  const proxy: typeof fetch = async (url, init) => {
    const response = await asGateway(url, init);
    if (!String(url).endsWith("/batches")) return response;
    return respond(ages.push(new Headers(init?.headers).get("Oncelog-Retry-Age")), response);
  };
  return { ages, log: new Client(server.url, { ...quiet, fetch: proxy }) };
}

const refusal = (status: number, code: string) => Response.json({ code, outcome: "not-applied", retryable: status === 503 }, { status });
const lost = () => new Response("", { status: 502 });

for (const method of ["send", "append"] as const) {
  test(`a retry of ${method} has its age only once that is a second`, async (t) => {
    const [name, suspend] = [await topic(`age-${method}`), suspendable(t)];
    const { ages, log } = gateway((number, response) => {
      if (number === 2) suspend();
      return number < 3 ? lost() : response;
    });

    await log[method](name, 1);

    assert.deepEqual([ages, await values(name)], [[null, null, String(aDayMs)], [1]]);
  });

  for (const [failure, respond] of Object.entries({ lost, refused: () => refusal(503, "not-ready") })) {
    test(`${method} fails if its producer is forgotten after a ${failure} attempt`, async () => {
      const name = await topic(`forgotten-${method}-${failure}`);
      const { ages, log } = gateway((number, response) => [respond(), refusal(409, "producer-expired")][number - 1] ?? response);

      await assert.rejects(log[method](name, 1), { code: "producer-expired", outcome: "unknown" });

      assert.deepEqual([ages.length, await values(name)], [2, [1]]);
    });
  }
}

test("a later batch has no age", async (t) => {
  const [name, suspend] = [await topic("later"), suspendable(t)];
  const { ages, log } = gateway((number, response) => {
    if (number === 2) suspend();
    return number === 2 ? lost() : response;
  });

  for (const value of upTo(2)) await log.send(name, value);

  assert.deepEqual(ages, [null, null, null]);
});

test("the age counts from a combined request", async (t) => {
  const [warmUp, name] = [await topic("warm-up", [], { partitions: 8 }), await topic("combined", [], { partitions: 8 })];
  const suspend = suspendable(t);
  const ages: (string | null)[] = [];
  let hasCombined = false;
  const url = await startProxy(t, server.url, ({ path, headers, body }, send) => {
    hasCombined ||= body.includes(`"topic":"${warmUp}"`);
    if (path.startsWith(`/topics/${name}/`)) ages.push(headers.get("Oncelog-Retry-Age"));
    if (!body.includes(`"topic":"${name}"`)) return send();

    suspend();
    return send().then(lost);
  });
  const log = new Client(url, quiet);
  const sendToEight = (to: string) => Promise.all(upTo(8).map((partition) => log.send(to, 0, { partition })));
  await until(() => sendToEight(warmUp).then(() => hasCombined));

  await sendToEight(name);

  assert.deepEqual(ages, Array(8).fill(String(aDayMs)));
});
