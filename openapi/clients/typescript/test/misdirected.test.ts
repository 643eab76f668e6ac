// A 421 refuses a connection, so the retry needs another one.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Client } from "oncelog";
import { quiet } from "./harness.js";

const topic = '{"name":"t","partitions":1}';

/** Returns a fetch that keeps one connection, and does nothing about a 421 by itself. */
function fetchWith(agent: http.Agent): typeof fetch {
  return async (url, init) => {
    const [response] = await once(http.get(String(url), { agent, headers: init?.headers as Record<string, string> }), "response");
    return new Response(await text(response), { status: response.statusCode });
  };
}

for (const kind of ["the global fetch", "a program's own fetch"]) {
  test(`after a 421, ${kind} gets a new connection, and then keeps one again`, async (t) => {
    const sockets: unknown[] = [];
    let refused: unknown[] = [];
    const proxy = http.createServer({ keepAliveTimeout: 60_000 }, ({ socket }, response) => response.writeHead(refused.includes(socket) ? 421 : 200).end(topic));
    proxy.on("connection", (socket) => sockets.push(socket));
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    t.after(() => proxy.close().closeAllConnections());

    const own = kind === "the global fetch" ? {} : { fetch: fetchWith(new http.Agent({ keepAlive: true })) };
    const log = new Client(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, { ...quiet, ...own, giveUpAfter: 20_000 });
    await Promise.all([1, 2, 3].map(() => log.describeTopic("t")));

    refused = [...sockets];
    for (let i = 0; i < 30; i++) await log.describeTopic("t");
    assert.ok(sockets.length < 15, `30 requests have opened ${sockets.length} connections, want only a few`);
  });
}

test("a fetch that refuses the header Connection fails only once", async () => {
  const statuses = [200, 421, 200];
  const strict: typeof fetch = async (_, init) => {
    if ("Connection" in Object(init?.headers)) throw new Error("forbidden header");
    return new Response(topic, { status: Number(statuses.shift()) });
  };

  const log = new Client("http://127.0.0.1", { ...quiet, fetch: strict, giveUpAfter: 20_000 });
  await log.describeTopic("t");
  await log.describeTopic("t");
  assert.deepEqual(statuses, []);
});
