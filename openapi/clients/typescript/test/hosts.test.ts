// The places where programs run: other runtimes, frameworks, test runners, parents and outages.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { Readable } from "node:stream";
import { test } from "node:test";
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { Client, OncelogError } from "oncelog";
import { unanswered } from "../src/transport/exchange.js";
import { all, harness, projectFile, quiet, until, upTo } from "./harness.js";

const { server, client, values, topic } = harness();

const moduleFlags = (code: string) => ["--input-type=module", "-e", `import { Client } from "oncelog"; const url = "${server.url}"; ${code}`];
const isBatch = (url: unknown) => String(url).endsWith("/batches");
const mustNotRetry = { onRetry: assert.ifError };

test("the types of answers refuse a misspelt member", async () => {
  const created = await client().createTopic("typed");
  // @ts-expect-error: the member is called "partitions"
  assert.deepEqual([created.partitions, created.partitons], [1, undefined]);
});

test("the package has the version of the changelog", () => {
  const [, release] = /^## (\d+\.\d+)/m.exec(projectFile("docs/CHANGELOG.md")) ?? [];
  for (const file of ["package.json", "package-lock.json"]) {
    assert.equal(JSON.parse(readFileSync(file, "utf8")).version.replace(/\.\d+$/, ""), release);
  }
});

test("require works where it cannot load ES modules, and without the global crypto", async () => {
  const name = await topic("require");
  const flags = ["--no-experimental-require-module"].filter((flag) => process.allowedNodeEnvironmentFlags.has(flag));
  const code = `delete globalThis.crypto; new (require("oncelog").Client)("${server.url}").append("${name}", 1)`;
  execFileSync(process.execPath, [...flags, "-e", code]);
  assert.deepEqual(await values(name), [1]);
});

test("the errors of both builds are instances of either's class", async () => {
  const common: typeof import("oncelog") = createRequire(import.meta.url)("../../dist/cjs/index.js");
  assert.notEqual(common.Client, Client);
  await assert.rejects(new common.Client(server.url).describeTopic("nowhere"), (error) => error instanceof OncelogError);
  class Special extends OncelogError {}
  await assert.rejects(client().describeTopic("nowhere"), (error) => error instanceof common.OncelogError && !(error instanceof Special));
});

test("values from another realm, as in Jest, and fake timers", async (t) => {
  const [log, name] = [client(), await topic("realm")];
  t.mock.timers.enable();
  for (const code of ["new Uint8Array([7]).buffer", "({ a: [1] })"]) await log.send(name, runInNewContext(code));
  const read = await all(log.readTopic(name, { from: runInNewContext("new Date(1e12)") }));
  assert.deepEqual(read.map(({ value }) => value), [new Uint8Array([7]), { a: [1] }]);
});

test("a fetch that keeps answers unless it is told not to, as in Next.js, keeps none", async (t) => {
  // Some libraries imitate a page on the server.
  const page = { document: {}, origin: server.url, location: new URL(server.url) };
  Object.assign(globalThis, page);
  t.after(() => {
    for (const name of Object.keys(page)) Reflect.deleteProperty(globalThis, name);
  });

  const name = await topic("cached");
  const kept = new Map<string, Response>();
  const caching: typeof fetch = async (url, init) => {
    if (init?.cache === "no-store") return fetch(url, init);
    const answer = kept.get(`${url} ${init?.body}`) ?? (await fetch(url, init));
    kept.set(`${url} ${init?.body}`, answer);
    return answer.clone();
  };
  for (const count of [1, 2]) {
    const log = new Client(server.url, { fetch: caching });
    await log.send(name, "same");
    assert.equal((await all(log.readTopic(name))).length, count);
  }
  const dynamic = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
  await assert.rejects(new Client(server.url, { ...mustNotRetry, fetch: () => Promise.reject(dynamic) }).listTopics(), (error) => error === dynamic);
});

test("a runtime that refuses the option cache, as older Cloudflare Workers do, does not get it", () => {
  const code = `const [real, refuse] = [fetch, (init) => { if ("cache" in init) throw new Error("not implemented"); }];
    globalThis.Request = class { constructor(_, init) { refuse(init); } };
    await new Client(url, { giveUpAfter: 0, fetch: (to, init) => refuse(init) ?? real(to, init) }).listTopics();`;
  assert.equal(spawnSync(process.execPath, moduleFlags(code), { stdio: "inherit" }).status, 0);
});

test("a runtime that turns the option cache into a query parameter, as React Native does, gets a header instead", () => {
  const code = `const real = { fetch, Request };
    globalThis.Request = class extends real.Request {
      constructor(to, init) { super(init.cache === "no-store" ? to + "?_=1" : to, init); }
    };
    globalThis.fetch = (to, init) => {
      const request = new Request(to, init);
      console.log(new URL(request.url).search, request.headers.get("Cache-Control"), request.headers.get("Authorization"));
      return Response.json({ partitions: 1 });
    };
    await new Client(url, { token: "secret" }).describeTopic("t");`;
  assert.equal(execFileSync(process.execPath, moduleFlags(code), { encoding: "utf8" }).trim(), "no-cache, no-store Bearer secret");
});

// Each of these runtimes is imitated with a `Headers` class and a fetch that behave like its own.
const headersThatRefuse = (pattern: string) => `globalThis.Headers = class {
    constructor(init) { if (Object.values(init).some((value) => ${pattern}.test(value))) throw new TypeError("invalid header value"); }
    has() { return true; }
  };`;
const fetchWithUTF8 = `const real = fetch;
  globalThis.fetch = (to, init) => {
    const headers = Object.entries(init.headers).map(([name, value]) => [name, Buffer.from(value).toString("latin1")]);
    return real(to, { ...init, headers });
  };`;
const runtimes = {
  "Cloudflare Workers": headersThatRefuse("/[\\r\\n]/") + fetchWithUTF8,
  "a runtime that encodes a header twice, as some versions of Bun do,": `{
    const real = fetch;
    const encodeAgain = ([name, value]) => [name, Buffer.from(value).toString("latin1")];
    globalThis.fetch = (to, init) => real(to, { ...init, headers: Object.entries(init.headers).map(encodeAgain) });
  }`,
  "a runtime whose Headers check nothing": headersThatRefuse("/(?!)/"),
};

for (const [index, [runtime, setUp]] of Object.entries(runtimes).entries()) {
  test(`${runtime} sends the same idempotency keys as Node.js`, async () => {
    const name = await topic(`same-keys-${index}`);
    const keys = ["order-17", "müller-17", "\ufeff注文 😀", "注".repeat(60), "注".repeat(100)];
    const writes = `const log = new Client(url);
      for (const key of ${JSON.stringify(keys)}) {
        await log.append("${name}", key, { idempotencyKey: key });
        await log.transaction((tx) => tx.send("${name}", key), { idempotencyKey: "tx " + key });
      }`;

    for (const code of [writes, setUp + writes]) execFileSync(process.execPath, moduleFlags(code));

    assert.deepEqual(await values(name), keys.flatMap((key) => [key, key]));
  });
}

test("a timestamp may be a Date of any realm, but not a number", async () => {
  const [log, name] = [client(), await topic("timestamps")];
  const refusal = { code: "malformed-request", message: "the timestamp must be a Date, not number" };
  for (const timestamp of [0, 1e12] as unknown as Date[]) {
    await assert.rejects(log.send(name, "refused", { timestamp }), refusal);
    await assert.rejects(log.append(name, "refused", { timestamp }), refusal);
  }

  const codes = ["new Date(1e12)", "new Date(1e9)", "null"]; // As a number, the second would be refused as seconds.
  for (const code of codes) await log.append(name, code, { timestamp: runInNewContext(code) });
  assert.deepEqual(await values(name), codes);
});

test("a path is never taken for a host", async (t) => {
  async function target(address: string): Promise<string> {
    const sent = t.mock.fn<typeof fetch>(async () => new Response("", { status: 404 }));
    await assert.rejects(async () => new Client(address, { token: "secret", fetch: sent }).describeTopic("t"));
    return String(sent.mock.calls[0]?.arguments[0] ?? "refused").replace("/topics/t", "");
  }
  const addresses = [
    ["/log", "refused", "https://shop.example/log"],
    ["/", "refused", "https://shop.example"],
    ["./log", "refused", "https://shop.example/cart/log"],
    ["../log/", "refused", "https://shop.example/log"],
    ["\\log", "refused", "https://shop.example/log"],
    ["api/log", "http://api/log", "https://shop.example/cart/api/log"],
    ["//log.example/a", "http://log.example/a", "https://log.example/a"],
    ["log:8080", "http://log:8080", "http://log:8080"],
    ["localhost", "http://localhost", "http://localhost"],
    ["[::1]:8080", "http://[::1]:8080", "http://[::1]:8080"],
    ["http:///log", "refused", "refused"],
    ["https:/log", "refused", "refused"],
    ["", "refused", "refused"],
  ] as const;
  for (const [address, want] of addresses) assert.equal(await target(address), want, address);
  Object.assign(globalThis, { location: new URL("https://shop.example/cart/?step=2") });
  t.after(() => Reflect.deleteProperty(globalThis, "location"));
  for (const [address, , want] of addresses) assert.equal(await target(address), want, `${address} in a page`);
});

test("a fetch without web streams, such as node-fetch, works", async () => {
  const name = await topic("node-fetch");
  const plain: typeof fetch = async (url, init) => Object.defineProperty(await fetch(url, init), "body", { value: Readable.from([]) });
  assert.equal((await new Client(server.url, { ...mustNotRetry, fetch: plain }).append(name, 1)).offset, 0);
});

test("the errors of other runtimes tell whether a retry can help, and whether anything was sent", async () => {
  const url = "http://127.0.0.1:1/topics/t/records?contains=anna";
  const errors: [object, boolean, string][] = [
    [{ code: "ConnectionRefused", message: "Unable to connect. Is the computer able to access the url?" }, true, "not-applied"], // Bun
    [{ code: "DEPTH_ZERO_SELF_SIGNED_CERT", message: "self signed certificate" }, false, "not-applied"],
    [{ code: "ECONNRESET", message: "The socket connection was closed unexpectedly" }, true, "unknown"],
    [{ name: "NotCapable", message: 'Requires net access to "127.0.0.1:1"' }, false, "not-applied"], // Deno
    [{ message: `error sending request for url (${url}): client error (Connect): tcp connect error` }, true, "not-applied"],
    [{ code: "ECONNREFUSED", message: `request to ${url} failed, reason: connect ECONNREFUSED` }, true, "not-applied"], // node-fetch
    [{ code: "ECONNRESET", message: "request to http://127.0.0.1:1/topics/CERTS failed, reason: socket hang up" }, true, "unknown"],
    [{ message: "Disallowed operation called within global scope." }, false, "not-applied"], // Cloudflare
    [{ message: "Failed to fetch" }, true, "unknown"], // browsers
  ];
  for (const [members, retryable, outcome] of errors) {
    const error = unanswered(server.url, Object.assign(new Error(), members), false);
    await assert.rejects(Promise.reject(error), { code: "unreachable", retryable, outcome, message: /^(?!.*anna)/ }, JSON.stringify(members));
  }
  await assert.rejects(new Client("ftp://127.0.0.1", mustNotRetry).listTopics(), { retryable: false });
  await assert.rejects(new Client(server.url, { ...mustNotRetry, fetch: {} as typeof fetch }).listTopics(), /no function fetch/);
});

test("a page or a claim that a proxy has cut is asked for again", async () => {
  const name = await topic("cut", upTo(50));
  await client().closeTopic(name);
  let pages = 0;
  const cutting: typeof fetch = async (url, init) => {
    const answer = await fetch(url, init);
    const text = await answer.text();
    return new Response(text.includes('"records":[{') ? ["", text.slice(0, text.indexOf("},{") + 1), text][pages++ % 3] : text, answer);
  };
  const log = new Client(server.url, { ...quiet, fetch: cutting });
  const worked: unknown[] = [];
  await log.work(name, "c", ({ value }) => worked.push(value));
  const read = [await all(log.read(name)), await all(log.readTopic(name))].map((records) => records.map(({ value }) => value));
  assert.deepEqual([worked, ...read], [upTo(50), upTo(50), upTo(50)]);
});

test("a follower that is cancelled while it waits gives up its connection", { timeout: 15_000 }, async (t) => {
  const name = await topic("cancelled");
  const requests = t.mock.fn(fetch);
  const log = new Client(server.url, { fetch: requests });
  for (const reader of [log.read(name, { follow: true }), log.readTopic(name, { follow: true })]) {
    requests.mock.resetCalls();
    const next = reader.next();
    await until(() => /waitMs=[1-9]/.test(String(requests.mock.calls.at(-1)?.arguments[0])));
    await reader.return();
    assert.deepEqual([await next, requests.mock.calls.at(-1)?.arguments[1]?.signal?.aborted], [{ done: true, value: undefined }, true]);
  }
});

test("a Ctrl-C that a parent passes on is not a second one, but a later one is", async () => {
  for (const [delay, want] of [[0, [0, null, "begun\nended\n"]], [1000, [null, "SIGINT", "begun\n"]]] as const) {
    const name = await topic(`echo-${delay}`, [1]);
    const code = `await new Client(url).work("${name}", "c", async () => {
      const sleep = (ms) => new Promise((wake) => setTimeout(wake, ms));
      console.log("begun");
      const [listener] = process.listeners("SIGINT");
      process.kill(process.pid, "SIGINT");
      while (process.listeners("SIGINT").includes(listener)) await sleep(1);
      ${delay ? `await sleep(${delay});` : ""}
      process.kill(process.pid, "SIGINT");
      await sleep(${300 + 10 * delay});
      console.log("ended");
    });`;
    const program = spawn(process.execPath, moduleFlags(code), { stdio: ["ignore", "pipe", "inherit"] });
    const [ending, output] = await Promise.all([once(program, "exit"), program.stdout.toArray()]);
    assert.deepEqual([...ending, output.join("")], want);
  }
});

test("Ctrl-C leaves a program with a listener or a signal alone, and ends a loop of workers", async () => {
  const name = await topic("listener", [1]);
  const work = (consumer: string, options = "{}") =>
    `await new Client(url).work("${name}", "${consumer}", () => {
      console.log("listeners", process.listenerCount("SIGINT"));
      process.kill(process.pid, "SIGINT");
      return new Promise((wake) => setTimeout(wake, 100));
    }, ${options});`;
  const programs = [
    [`process.once("SIGINT", () => setTimeout(console.log, 2000, "clean")); ${work("once")}`, [0, null, "listeners 2\nclean\n"]],
    [`process.once("SIGINT", () => process.kill(process.pid, "SIGINT")); setInterval(() => {}, 1000); ${work("again")}`, [null, "SIGINT", "listeners 2\n"]],
    [work("signal", "{ signal: new AbortController().signal }"), [null, "SIGINT", "listeners 0\n"]],
    [`for (;;) ${work("loop")}`, [null, "SIGINT", "listeners 1\n"]],
  ] as const;
  const runs = programs.map(async ([code, want]) => {
    const program = spawn(process.execPath, moduleFlags(code), { stdio: ["ignore", "pipe", "inherit"], timeout: 60_000 });
    const [ending, output] = await Promise.all([once(program, "exit"), program.stdout.toArray()]);
    assert.deepEqual([...ending, output.join("")], want);
  });
  await Promise.all(runs);
});

test("a program that exits with records on their way is told so, and one that flushes is not", async () => {
  const name = await topic("exit");
  const said = (end: string) => spawnSync(process.execPath, moduleFlags(`const log = new Client(url); log.send("${name}", 1); ${end}`), { encoding: "utf8" }).stderr;
  assert.match(said("process.exit()"), /1 record may not be stored/);
  assert.deepEqual([said("await log.flush(); process.exit()"), await values(name)], ["", [1]]);
});

test("flush waits for earlier records only, and throws the first error since the last one", async () => {
  const [name, stuck] = [await topic("flush", [], { maxBatchBytes: 100 }), await topic("flush-stuck")];
  let isStuck = true;
  const holding: typeof fetch = (url, init) => until(() => !(isStuck && String(url).includes(stuck))).then(() => fetch(url, init));
  const log = new Client(server.url, { fetch: holding });
  for (const value of [1, "x".repeat(200), 2]) void log.send(name, value);
  const flushed = log.flush();
  void log.send(stuck, 3);
  await assert.rejects(flushed, { code: "too-large" });
  assert.deepEqual(await values(name), [1, 2]);
  isStuck = false;
  await log.flush();
  await assert.rejects(log.send(name, Number.NaN));
  await assert.rejects(log.flush(), { code: "malformed-request" });
  assert.deepEqual(await values(stuck), [3]);
});

for (const outage of ["fails", "is silent"]) {
  test(`while the server ${outage}, no more than bufferBytes are taken`, async () => {
    const name = await topic(outage.replace(" ", "-"));
    let down = true;
    const line: typeof fetch = async (url, init) => {
      if (isBatch(url) && down && outage === "fails") return new Response("", { status: 503 });
      await until(() => !(isBatch(url) && down));
      return fetch(url, init);
    };
    const log = new Client(server.url, { ...quiet, fetch: line, bufferBytes: 10_000 });
    const sent: Promise<unknown>[] = [];
    let refusal: OncelogError | undefined;
    await until(async () => {
      sent.push(log.send(name, "x".repeat(1000)).catch((error) => (refusal = error)));
      await turn();
      return refusal;
    });
    assert.deepEqual([refusal?.code, refusal?.outcome], ["blocked", "not-applied"]);
    down = false;
    await Promise.all(sent);
    await log.send(name, "later");
    assert.equal((await values(name)).length, sent.length);
  });
}

test("a server that takes records gets any number at once, and callers share their batches", async (t) => {
  const name = await topic("burst");
  const requests = t.mock.fn(fetch);
  const log = new Client(server.url, { fetch: requests, bufferBytes: 1000 });
  const call = async (n: number) => (await log.send(name, n)).offset;
  await Promise.all(upTo(64).map(async () => [await call(0), await call(1), await call(2)]));
  await sleep(10);
  await Promise.all(upTo(64).map(call));
  assert.equal(requests.mock.calls.filter((each) => isBatch(each.arguments[0])).length, 4);
});

test("copies of a snapshot do not take each other's records for retries", async (t) => {
  const name = await topic("snapshot");
  // Both copies have the id that the first request for one has returned, and have stored the same first record.
  const identity = await (await fetch(`${server.url}/producers`, { method: "POST" })).text();
  async function copy(): Promise<Client> {
    let ids = 0;
    const log = new Client(server.url, { fetch: async (url, init) => (String(url).endsWith("/producers") && ids++ === 0 ? new Response(identity) : fetch(url, init)) });
    await log.send(name, "start");
    return log;
  }
  const copies = [await copy(), await copy(), await copy(), await copy()];
  await copies[0]?.send(name, "visit");
  await copies[1]?.send(name, "other");
  const [wall, steady] = [Date.now, performance.now.bind(performance)];
  t.mock.method(Date, "now", () => wall() + 600_000);
  await copies[2]?.send(name, "visit");
  t.mock.method(performance, "now", () => steady() + 600_000);
  await copies[3]?.send(name, "visit");
  assert.deepEqual(await values(name), ["start", "visit", "other", "visit", "visit"]);
});

test("a partition does not start again under its id when another one learns of a copy later", async () => {
  const name = await topic("two-lanes", [], { partitions: 2 });
  const identity = await (await fetch(`${server.url}/producers`, { method: "POST" })).text();
  function copy(beforeRequest = (_url: string): unknown => undefined): Client {
    let ids = 0;
    return new Client(server.url, {
      fetch: async (url, init) => {
        await beforeRequest(String(url));
        return String(url).endsWith("/producers") && ids++ === 0 ? new Response(identity) : fetch(url, init);
      },
    });
  }
  const other = copy();
  for (const partition of upTo(2)) await other.send(name, "other", { partition });
  // Both partitions are refused under the shared id, but the second only when the first has stored under a new one.
  const log = copy((url) => url.endsWith("/partitions/1/batches") && first);
  const first: Promise<unknown> = log.send(name, "visit", { partition: 0 });
  await Promise.all([first, log.send(name, "visit", { partition: 1 })]);
  assert.deepEqual(await log.send(name, "visit", { partition: 0 }), { partition: 0, offset: 2, duplicate: false, uncompared: false });
});

test("copies that draw the same random numbers still append one record each", async (t) => {
  const name = await topic("random");
  t.mock.method(crypto, "getRandomValues", (bytes: Uint8Array) => bytes);
  for (const _ of upTo(2)) await client().append(name, "visit");
  assert.deepEqual(await values(name), ["visit", "visit"]);
});
