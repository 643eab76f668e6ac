// What the tests of calls and of workers share.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type TopicSettings } from "oncelog";
import { type Fate, line, Server } from "./faults.js";

export const quiet = { onRetry: () => {} };
export const upTo = (n: number) => Array.from({ length: n }, (_, i) => i);
export const bytes = (text: string) => new TextEncoder().encode(text);

/** The root of the project. The scripts run these tests in a copy of the client, and then name it. */
export const checkout = process.env.ONCELOG_CHECKOUT ?? "../../..";
export const projectFile = (name: string) => readFileSync(join(checkout, name), "utf8");

/** Waits until the condition holds, and fails if that takes a minute, even after `stopClock`. */
export async function until(condition: () => unknown): Promise<void> {
  for (const end = process.uptime() + 60; !(await condition()); await sleep(10)) {
    if (process.uptime() > end) throw new Error(`still not ${condition}`);
  }
}

export async function all<T>(records: AsyncIterable<T>): Promise<T[]> {
  const list = [];
  for await (const record of records) list.push(record);
  return list;
}

/** Returns numbers from 0 to 1 that are the same in each run. */
export function seeded(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state * 48_271) % 2_147_483_647;
    return state / 2_147_483_647;
  };
}

/** A promise that a test resolves. */
export function gate(): Promise<void> & { open: () => void } {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return Object.assign(opened, { open });
}

/** Returns the options of a worker that ends with `stop`, or else after a minute. */
export function stoppable() {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), 60_000).unref();
  return { signal: controller.signal, stop: () => controller.abort(), onError: () => {} };
}

/** Stops the client's clock, so that no load on the machine makes a handler look slow, or a worker look idle. */
export function stopClock(t: TestContext): { now: number } {
  const clock = { now: performance.now() };
  t.mock.method(performance, "now", () => clock.now);
  return clock;
}

/** A fetch that makes a single server look like a gateway in its descriptions of topics. */
export const asGateway: typeof fetch = async (to, init) => {
  const response = await fetch(to, init);
  return new Response((await response.text()).replace('"createdAt"', '"isGateway":true,"other"'), response);
};

export type ProxiedRequest = { path: string; headers: Headers; body: string };

/** Starts a proxy, and returns its URL. `send` passes a request on to `target`. If `respond` fails, the connection is cut. */
export async function startProxy(
  t: TestContext,
  target: string,
  respond: (request: ProxiedRequest, send: () => Promise<Response>) => Promise<Response> | Response,
): Promise<string> {
  const realFetch = fetch;
  const proxy = http.createServer(async (request, response) => {
    try {
      const { method = "", url: path = "" } = request;
      const [headers, body] = [new Headers(request.headers as Record<string, string>), await text(request)];
      const send = () => realFetch(target + path, { method, headers: { ...Object.fromEntries(headers), "accept-encoding": "identity" }, body: body || null });

      const answer = await respond({ path, headers, body }, send);
      const content = await answer.text();
      response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(content);
    } catch {
      request.socket.destroy();
    }
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

/** Expires the state of all producers in some partitions of a topic. */
export async function expireProducers(url: string, topic: string, ...partitions: number[]): Promise<void> {
  for (const partition of partitions) {
    const producers = `${url}/topics/${topic}/partitions/${partition}/producers`;
    const { items } = (await (await fetch(producers)).json()) as { items: { pid: number }[] };
    for (const { pid } of items) assert.equal((await fetch(`${producers}/${pid}`, { method: "DELETE" })).status, 204);
  }
}

/** A server for all tests of a file. */
export function harness(...flags: string[]) {
  const server = new Server(...flags);
  before(() => server.start());
  after(() => server.close());
  const client = () => new Client(server.url, quiet);
  const request = (method: string, path: string, body: string, type = "application/json") =>
    fetch(server.url + path, { method, body, headers: { "Content-Type": type } });
  return {
    server,
    client,
    request,
    values: async (name: string) => (await all(client().readTopic(name))).map(({ value }) => value),
    /** Creates a topic, and deals the values out to its partitions. */
    async topic(name: string, values: unknown[] = [], settings: TopicSettings = {}) {
      const log = client();
      const { partitions } = await log.createTopic(name, settings);
      await Promise.all(values.map((value, i) => log.send(name, value, { partition: i % partitions })));
      return name;
    },
    async faulty(t: TestContext, ...fates: Fate[]) {
      const { url, close } = await line(server, ...fates);
      t.after(close);
      return new Client(url, quiet);
    },
  };
}

/** A server for one test. `prepare` runs before it starts. */
export async function ownServer<T>(t: TestContext, flags: string[], prepare?: (server: Server) => T) {
  const server = new Server(...flags);
  const prepared = prepare?.(server) as T;
  await server.start();
  t.after(() => server.close());
  return { server, url: server.url, prepared };
}
