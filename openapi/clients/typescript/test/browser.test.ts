import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { on, once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "oncelog";
import { ownServer, quiet } from "./harness.js";

const chromium = ["chromium", "chromium-browser", "google-chrome"].find((name) => !spawnSync(name, ["--version"]).error);
const skip = chromium ? false : "there is no Chromium";

test("a page of another origin follows a topic with a token, through a restart", { skip, timeout: 120_000 }, async (t) => {
  let page = "";
  const site = http.createServer(({ url = "" }, response) => {
    if (url.startsWith("/seen/")) site.emit("seen", decodeURIComponent(url.slice("/seen/".length)));
    if (/^\/dist\/\w+\.js$/.test(url)) response.writeHead(200, { "Content-Type": "text/javascript" }).end(readFileSync(`.${url}`));
    else response.writeHead(200, { "Content-Type": "text/html" }).end(page);
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  const { server, url, prepared } = await ownServer(t, ["--cors-origin", origin], (own) => [own.token("admin"), own.token("consume")]);
  const log = new Client(url, { ...quiet, token: prepared[0] });
  await log.createTopic("orders", { partitions: 2 });
  await log.append("orders", { id: 2n ** 64n });
  page = `<script type="module">
    import { Client } from "/dist/index.js";
    const report = (text) => fetch("/seen/" + text);
    const log = new Client("${url}", { token: "${prepared[1]}" });
    await log.append("orders", 1, { idempotencyKey: "müller" }).catch((error) => report(error.code));
    for await (const { value } of log.readTopic("orders", { follow: true })) await report(value.id);
  </script>`;

  const reports = on(site, "seen", { signal: t.signal });
  const next = async () => (await reports.next()).value[0];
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
  assert.deepEqual([await next(), await next()], ["forbidden", "18446744073709551616"]);
  await server.kill();
  await server.start();
  await log.append("orders", { id: 17 });
  assert.equal(await next(), "17");
});
