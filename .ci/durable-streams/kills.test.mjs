// The protocol's own producer writes while the server is killed and answers are lost.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DurableStream, IdempotentProducer } from "@durable-streams/client";
import { expect, onTestFinished, test } from "vitest";

const folder = mkdtempSync("kills-");
const urlFile = join(folder, "url");

async function start(address) {
  rmSync(urlFile, { force: true });
  const flags = ["--durable-streams", "--data", join(folder, "data"), "--listen", address, "--listen-file", urlFile];
  const server = spawn(process.env.ONCELOG_BINARY, ["serve", ...flags], { stdio: "ignore" });
  onTestFinished(() => void server.kill("SIGKILL"));
  while (!existsSync(urlFile)) {
    expect(server.exitCode).toBeNull();
    await sleep(10);
  }
  return server;
}

// startFirst returns the URL of a new server, and a function that kills it and starts it again.
async function startFirst() {
  // An address of its own, so that no other program takes the port while the server is down.
  const host = process.platform === "linux" ? "127.0.41.1" : "127.0.0.1";
  rmSync(join(folder, "data"), { recursive: true, force: true });
  let server = await start(`${host}:0`);
  const url = new URL(readFileSync(urlFile, "utf8").trim());
  async function restart() {
    server.kill("SIGKILL");
    await once(server, "exit");
    server = await start(url.host);
  }
  return { url, restart };
}

async function messages(stream) {
  return (await stream.stream({ live: false })).json();
}

test("each message is stored once, in order", { timeout: 180_000 }, async () => {
  const { url, restart } = await startFirst();

  let stored = 0;
  let duplicates = 0;
  async function retrying(to, options) {
    for (;;) {
      const response = await fetch(to, options).catch(() => undefined);
      const lost = response?.status === 200 && ++stored % 7 === 0;
      if (response && response.status < 500 && !lost) {
        duplicates += response.status === 204 ? 1 : 0;
        return response;
      }
      await sleep(20);
    }
  }

  const stream = await DurableStream.create({ url: `${url.origin}/v1/stream/kills`, contentType: "application/json" });
  const errors = [];
  const producer = new IdempotentProducer(stream, "writer", { fetch: retrying, lingerMs: 1, onError: (e) => errors.push(e) });
  let sent = 0;
  for (let kills = 0; kills < 10; kills++) {
    for (const before = stored; stored < before + 20; await sleep(2)) {
      producer.append(JSON.stringify(sent++));
      expect(errors).toEqual([]);
    }
    await restart();
  }
  await producer.flush();

  expect(errors).toEqual([]);
  expect(duplicates).toBeGreaterThan(0);
  expect(await messages(stream)).toEqual(Array.from({ length: sent }, (_, i) => i));
});

test("the guide's program writes each line once", { timeout: 180_000 }, async () => {
  const { url, restart } = await startFirst();
  const [, program] = readFileSync(process.env.ONCELOG_GUIDE, "utf8").match(/^```js\n(.*?)^```/ms);
  writeFileSync("guide.mjs", program.replace("http://localhost:8080", url.origin));
  const writer = spawn(process.execPath, ["guide.mjs"], { stdio: ["pipe", "inherit", "inherit"] });
  onTestFinished(() => void writer.kill("SIGKILL"));
  const ended = once(writer, "exit");
  const lines = Array.from({ length: 400 }, (_, i) => `line ${i}`);
  for (const [i, line] of lines.entries()) {
    writer.stdin.write(`${line}\n`);
    await (i % 100 === 99 ? restart() : sleep(10));
  }
  writer.stdin.end();

  expect(await ended).toEqual([0, null]);
  expect(await messages(new DurableStream({ url: `${url.origin}/v1/stream/lines` }))).toEqual(lines);
});

test("a producer sends full batches, and goes on after its records are gone", { timeout: 60_000 }, async () => {
  const { url, restart } = await startFirst();
  const stream = await DurableStream.create({ url: `${url.origin}/v1/stream/gone`, contentType: "application/json" });
  const errors = [];
  // The first request after the restart may meet a connection that the kill has closed.
  const twice = (to, options) => fetch(to, options).catch(() => fetch(to, options));
  const producer = new IdempotentProducer(stream, "writer", { fetch: twice, onError: (e) => errors.push(e) });
  for (let i = 0; i < 1500; i++) {
    producer.append(JSON.stringify("x".repeat(1000)));
  }
  await producer.flush();
  const trim = await fetch(`${url.origin}/topics/ds.gone/partitions/0/records?before=1500`, { method: "DELETE" });
  expect([errors, trim.status]).toEqual([[], 200]);

  await restart();
  producer.append(JSON.stringify("next"));
  await producer.flush();
  expect([errors, await messages(stream)]).toEqual([[], ["next"]]);
});
