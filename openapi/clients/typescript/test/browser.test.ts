import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { on, once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client } from "oncelog";
import { all, ownServer, quiet, until } from "./harness.js";

const chromium = ["chromium", "chromium-browser", "google-chrome"].find((name) => !spawnSync(name, ["--version"]).error);
const skip = chromium ? false : "there is no Chromium";

async function listen(t: TestContext, server: http.Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function openInChromium(t: TestContext, origin: string): void {
  const profile = mkdtempSync(join(tmpdir(), "oncelog-"));
  const flags = ["--headless", "--no-sandbox", "--disable-background-networking", "--remote-debugging-port=0", `--user-data-dir=${profile}`];
  const browser = spawn(String(chromium), [...flags, origin], { stdio: ["ignore", "ignore", "pipe"] });
  // Its child processes outlive it for a moment, and still write to the profile. The pipe closes with the last of them.
  browser.stderr.resume();
  const ended = once(browser, "close");
  t.after(async () => {
    browser.kill();
    await ended;
    rmSync(profile, { recursive: true, force: true });
  });
}

/** Starts a web site. `run` opens a page with a script, and `next` returns the next text that the script passes to `report`. */
async function startSite(t: TestContext) {
  let page = "";
  const site = http.createServer(({ url = "" }, response) => {
    if (url.startsWith("/seen/")) site.emit("seen", decodeURIComponent(url.slice("/seen/".length)));
    if (/^\/dist(\/\w+)+\.js$/.test(url)) response.writeHead(200, { "Content-Type": "text/javascript" }).end(readFileSync(`.${url}`));
    else response.writeHead(200, { "Content-Type": "text/html" }).end(page);
  });
  const origin = await listen(t, site);
  const reports = on(site, "seen", { signal: t.signal });

  const run = (script: string) => {
    page = `<script type="module">
      import { Client } from "/dist/index.js";
      const report = (text) => fetch("/seen/" + text);
      ${script}
    </script>`;
    openInChromium(t, origin);
  };
  return { origin, run, next: async () => (await reports.next()).value?.[0] };
}

/** Returns a proxy with its own list of the headers that pages may send. */
function corsProxy(url: string): http.Server {
  return http.createServer((request, response) => {
    const forwarded = http.request(url + request.url, { method: request.method, headers: request.headers }, (answer) => {
      const headers = { ...answer.headers, "access-control-allow-headers": "Authorization, Content-Type, Idempotency-Key, Prefer" };
      answer.pipe(response.writeHead(Number(answer.statusCode), headers));
    });
    request.pipe(forwarded).on("error", () => response.destroy()); // a test may stop its server during a long poll
  });
}

test("a page of another origin follows a topic with a token, through a restart", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { server, url, prepared } = await ownServer(t, ["--cors-origin", origin], (own) => [own.token("admin"), own.token("consume")]);
  const log = new Client(url, { ...quiet, token: prepared[0] });
  await log.createTopic("orders", { partitions: 2 });
  await log.append("orders", { id: 2n ** 64n });
  run(`
    const log = new Client("${url}", { token: "${prepared[1]}" });
    await log.append("orders", 1, { idempotencyKey: "müller" }).catch((error) => report(error.code));
    for await (const { value } of log.readTopic("orders", { follow: true })) await report(value.id);
  `);

  assert.deepEqual([await next(), await next()], ["forbidden", "18446744073709551616"]);
  await server.kill();
  await server.start();
  await log.append("orders", { id: 17 });
  assert.equal(await next(), "17");
});

test("a named client in a page is fenced, and keeps working with a server that does not allow the header", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { url } = await ownServer(t, ["--cors-origin", origin]);
  const proxyUrl = await listen(t, corsProxy(url));
  const log = new Client(url, quiet);
  await log.createTopic("t");

  run(`
    for (const url of ["${url}", "${proxyUrl}"]) {
      const events = [];
      console.warn = (text) => events.push(text.includes("may not be fenced") ? "warning" : text);
      const note = (write) => write.then(() => events.push("stored"), (error) => events.push(error.code));
      const log = new Client(url, { producer: "page", giveUpAfter: 0 });

      await note(log.transaction((tx) => tx.send("t", "first")));
      await log.place("t");
      await fetch(url + "/producers/page", { method: "PUT" });
      await note(log.append("t", "replaced"));
      await report(events.join());
    }
  `);

  assert.deepEqual([await next(), await next()], ["stored,producer-fenced", "warning,stored,stored"]);
  assert.deepEqual((await all(log.read("t"))).map(({ value }) => value), ["first", "first", "replaced"]);
});

test("a page of another origin goes on after a 421", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { url } = await ownServer(t, ["--cors-origin", origin]);
  await new Client(url, quiet).createTopic("t");

  // The browser repeats a request once by itself, so it takes several refusals until the client sees one.
  let posts = 0;
  const forward = corsProxy(url);
  const proxy = http.createServer((request, response) => {
    const isRefused = request.method === "POST" && ++posts > 1 && posts < 6;
    if (isRefused) response.writeHead(421, { "Access-Control-Allow-Origin": origin }).end();
    else forward.emit("request", request, response);
  });

  run(`
    const events = [];
    const log = new Client("${await listen(t, proxy)}", { onRetry: ({ status }) => events.push(status) });
    for (const key of ["a", "b", "c"]) events.push((await log.append("t", key, { idempotencyKey: key })).offset);
    await report(events.join());
  `);

  assert.equal(await next(), "0,421,1,2");
});

test("ten batches from a page, or from its web worker, need one preflight", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { url } = await ownServer(t, ["--cors-origin", origin]);
  for (const topic of ["page", "worker"]) await new Client(url, quiet).createTopic(topic);

  const methods: unknown[] = [];
  const proxy = corsProxy(url).on("request", ({ method, url }) => url?.endsWith("/batches") && methods.push(method));
  run(`
    async function sendTen(topic) {
      const { Client } = await import("${origin}/dist/index.js");
      const log = new Client("${await listen(t, proxy)}");
      for (let n = 0; n < 10; n++) await log.send(topic, n);
    }
    await sendTen("page");
    const script = new Blob([sendTen + "; sendTen('worker').then(() => postMessage('sent'))"], { type: "text/javascript" });
    new Worker(URL.createObjectURL(script)).onmessage = ({ data }) => report(data);
  `);

  assert.equal(await next(), "sent");
  const expected = ["OPTIONS", ...Array(10).fill("POST")];
  assert.deepEqual(methods, [...expected, ...expected]);
});

test("a page in the back/forward cache has no long polls, and misses no record", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { url } = await ownServer(t, ["--cors-origin", origin, "--stream-prefix", "answer.=1d"]);
  const log = new Client(url, quiet);
  await log.createTopic("t");

  // Until the page returns, the proxy holds its long polls, so that only the browser can end them.
  const polls = new Set<http.ServerResponse>();
  let command = "stay";
  const forward = corsProxy(url);
  const proxy = http.createServer((request, response) => {
    const isLongPoll = request.method !== "OPTIONS" && /waitMs=[1-9]|\/claim$/.test(String(request.url));
    if (request.url === "/command") response.writeHead(200, { "Access-Control-Allow-Origin": origin }).end(command);
    else if (isLongPoll && command !== "return") polls.add(response.on("close", () => polls.delete(response)));
    else forward.emit("request", request, response);
  });

  run(`
    const url = "${await listen(t, proxy)}";
    async function waitFor(command) {
      while ((await (await fetch(url + "/command")).text()) !== command) await new Promise((resolve) => setTimeout(resolve, 20));
    }

    if (location.pathname === "/elsewhere") {
      waitFor("return").then(() => history.back());
    } else {
      report("loaded");
      const log = new Client(url, { onRetry: (error) => report(error.code) });
      const options = { follow: true, from: "latest", offset: "latest" };
      const readers = [log.readTopic("t", options), log.read("t", options), log.readTopic("answer.1", options)];
      const worked = new Promise((resolve) => new Client(url).work("t", "c", resolve));
      const records = [...readers.map(async (reader) => (await reader.next()).value), worked];
      Promise.all(records).then((all) => report(all.map(({ value }) => value).join()), report);

      // Without a history entry of its own, a page that the user has not touched could be replaced by the next.
      waitFor("leave").then(() => navigation.navigate("/elsewhere", { history: "push" }));
    }
  `);

  assert.equal(await next(), "loaded");
  await until(() => polls.size === 4);
  command = "leave";
  await until(() => polls.size === 0);

  for (const topic of ["t", "answer.1"]) await log.append(topic, "meanwhile");
  command = "return";
  assert.equal(await next(), "meanwhile,meanwhile,meanwhile,meanwhile"); // a page that was not cached would report "loaded"
});

test("an element's event does not end a long poll, even if it is called freeze", { skip, timeout: 120_000 }, async (t) => {
  const { origin, run, next } = await startSite(t);
  const { url } = await ownServer(t, ["--cors-origin", origin]);
  await new Client(url, quiet).createTopic("t");
  run(`
    function holdPoll(url, { signal }) {
      if (!/waitMs=[1-9]/.test(url)) return fetch(url);
      for (const name of ["freeze", "pagehide"]) document.body.dispatchEvent(new Event(name, { bubbles: true }));
      const afterElement = signal.aborted;
      document.dispatchEvent(new Event("freeze"));
      report(afterElement + "," + signal.aborted);
      return new Promise(() => {});
    }
    new Client("${url}", { fetch: holdPoll }).read("t", { follow: true, offset: 0 }).next();
  `);

  assert.equal(await next(), "false,true");
});
