// On Node.js, writes go straight to the dispatcher behind fetch. Other runtimes keep their fetch.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { Client } from "oncelog";
import { dispatch, dispatcherBehindFetch } from "../src/transport/dispatch.js";
import { harness, quiet, startProxy, stoppable, upTo } from "./harness.js";
import { reservePort } from "./ports.js";

const { server, topic, values } = harness();

/** Starts a proxy that lists the writes with records. Every fetch accepts compressed responses, and the client's own requests do not. */
async function watchWrites(t: TestContext) {
  const writes: { route: string | undefined; usesFetch: boolean }[] = [];
  const url = await startProxy(t, server.url, ({ path, headers, body }, send) => {
    if (body.includes("payload")) writes.push({ route: path.split("?")[0]?.split("/").at(-1), usesFetch: headers.get("Accept-Encoding") !== "identity" });
    return send();
  });
  return { url, writes };
}

async function listen(t: TestContext, listener: http.RequestListener): Promise<string> {
  const target = http.createServer(listener);
  await once(target.listen(0, "127.0.0.1"), "listening");
  t.after(() => target.close().closeAllConnections());
  return `http://127.0.0.1:${(target.address() as AddressInfo).port}`;
}

async function writeInEveryWay(log: Client, name: string): Promise<void> {
  await log.send(name, "payload");
  await log.append(name, "payload");
  await log.appendEach(name, ["payload"], { idempotencyKeyFrom: "digest" });
  await log.transaction((tx) => tx.send(name, "payload"));
}

test("on this version of Node.js, no write goes through fetch", async (t) => {
  const [{ url, writes }, name] = [await watchWrites(t), await topic("direct")];

  await writeInEveryWay(new Client(url), name);

  assert.deepEqual(writes, ["batches", "batches", "records", "transactions"].map((route) => ({ route, usesFetch: false })));
  assert.equal((await values(name)).length, 4);
});

test("a worker's commits do not go through fetch, but its claims do", async (t) => {
  const [name, encodings] = [await topic("commits", [1]), new Map<string, unknown>()];
  const url = await startProxy(t, server.url, ({ path, headers }, send) => {
    encodings.set(path, headers.get("Accept-Encoding"));
    return send();
  });
  const options = stoppable();

  await new Client(url).work(name, "c", options.stop, options);

  assert.equal(encodings.get(`/topics/${name}/consumers/c/partitions/0`), "identity");
  assert.match(String(encodings.get(`/topics/${name}/consumers/c/claim`)), /gzip/);
});

const original = fetch;
const replacements: Record<string, typeof fetch> = {
  wrapper: (url, init) => original(url, init),
  proxy: new Proxy(original, {}),
  bound: original.bind(globalThis),
};
for (const [kind, replacement] of Object.entries(replacements)) {
  test(`writes go through a ${kind} that has replaced the global fetch`, async (t) => {
    const [{ url, writes }, name] = [await watchWrites(t), await topic(kind)];
    const log = new Client(url);
    globalThis.fetch = replacement;
    t.after(() => Object.assign(globalThis, { fetch: original }));

    await writeInEveryWay(log, name);

    assert.deepEqual(writes.map(({ usesFetch }) => usesFetch), [true, true, true, true]);
  });
}

for (const [runtime, ...flags] of [["bun", "-e"], ["deno", "eval"]] as const) {
  const skip = spawnSync(runtime, ["--version"]).error ? `there is no ${runtime}` : false;

  for (const isReplaced of [false, true]) {
    test(`${runtime} uses ${isReplaced ? "a replaced fetch, and shares no" : "its fetch, and shares"} appends`, { skip }, async (t) => {
      const [{ url, writes }, name] = [await watchWrites(t), await topic(`${runtime}-${isReplaced}`)];
      const program = `import { Client } from "${pathToFileURL(join("dist", "index.js"))}";
        if (${isReplaced}) globalThis.fetch = fetch.bind(globalThis);
        const log = new Client("${url}");
        for (let round = 0; round < 5; round++) await Promise.all(Array.from({ length: 20 }, () => log.append("${name}", "payload")));`;

      await promisify(execFile)(runtime, [...flags, program], { env: { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" } });

      assert.deepEqual(writes.filter(({ usesFetch }) => !usesFetch), []);
      assert.deepEqual([writes.some(({ route }) => route === "appends"), (await values(name)).length], [!isReplaced, 100]);
    });
  }
}

test("a response may come in pieces, after an informational one", async (t) => {
  const body = Buffer.from("Zoë");
  const url = await listen(t, (_, response) => {
    response.writeProcessing();
    response.writeHead(429, { "RETRY-AFTER": "7" }).write(body.subarray(0, 3), () => response.end(body.subarray(3)));
  });

  const { answer, text } = await dispatch(dispatcherBehindFetch() ?? assert.fail(), `${url}/`, { method: "POST", headers: {} }, { extraMs: 0, signal: undefined });

  assert.deepEqual([answer.status, answer.headers.get("Retry-After"), answer.headers.get("Other"), text], [429, "7", null, "Zoë"]);
});

test("a write reads a response that a proxy has compressed without being asked", async (t) => {
  const compressed = gzipSync('{"partitions":1,"baseOffset":7}');
  const url = await listen(t, (_, response) => response.writeHead(200, { "Content-Encoding": "gzip" }).end(compressed));

  assert.equal((await new Client(url, { giveUpAfter: 0 }).append("t", 1)).offset, 7);
});

test("a compressed response may be empty, but not damaged", async (t) => {
  const damaged = gzipSync("Zoë").subarray(0, 12);
  const url = await listen(t, (request, response) => response.writeHead(200, { "Content-Encoding": "gzip" }).end(request.url === "/empty" ? "" : damaged));
  const post = (path: string) => dispatch(dispatcherBehindFetch() ?? assert.fail(), url + path, { method: "POST", headers: {} }, { extraMs: 0, signal: undefined });

  assert.equal((await post("/empty")).text, "");
  await assert.rejects(post("/damaged"), /the request has failed/);
});

test("a request that is aborted while it connects is never sent", async (t) => {
  const [paths, controller] = [[] as unknown[], new AbortController()];
  const url = await listen(t, (request, response) => {
    paths.push(request.url);
    response.end();
  });
  const post = (path: string, signal?: AbortSignal) =>
    dispatch(dispatcherBehindFetch() ?? assert.fail(), url + path, { method: "POST", headers: {}, body: "1" }, { extraMs: 0, signal });

  const aborted = post("/aborted", controller.signal);
  controller.abort(new Error("stopped"));
  await assert.rejects(aborted, /stopped/);
  for (const _ of upTo(3)) await post("/later");

  assert.deepEqual(paths, ["/later", "/later", "/later"]);
});

test("a write follows no redirect, and knows that a refused connection has stored nothing", async (t) => {
  const name = await topic("redirected");
  const redirecting = await listen(t, (request, response) => response.writeHead(307, { Location: server.url + request.url }).end());
  const unused = await reservePort();
  t.after(() => unused.release());
  const write = (url: string) => new Client(url, { giveUpAfter: 0 }).appendEach(name, [1], { idempotencyKeyFrom: "digest" });

  await assert.rejects(write(redirecting), { code: "foreign-answer", status: 307, retryable: false });
  await assert.rejects(write(`http://127.0.0.1:${unused.port}`), { code: "unreachable", outcome: "not-applied", retryable: true });
  assert.deepEqual(await values(name), []);
});

test("after a 421, a write gets a new connection", async (t) => {
  const [sockets, refused] = [new Set<unknown>(), new Set<unknown>()];
  const url = await listen(t, ({ socket }, response) => {
    sockets.add(socket);
    response.writeHead(refused.has(socket) ? 421 : 200).end('{"partitions":1,"baseOffset":0}');
  });
  const log = new Client(url, { ...quiet, giveUpAfter: 60_000 });
  await log.append("t", 1);

  for (const socket of sockets) refused.add(socket);

  assert.equal((await log.append("t", 2)).offset, 0);
});
