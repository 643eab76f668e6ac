// The protocol's own producer writes while the server is killed and answers are lost.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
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

test("each message is stored once, in order", { timeout: 180_000 }, async () => {
  // An address of its own, so that no other program takes the port while the server is down.
  const host = process.platform === "linux" ? "127.0.41.1" : "127.0.0.1";
  let server = await start(`${host}:0`);
  const url = new URL(readFileSync(urlFile, "utf8").trim());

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
    server.kill("SIGKILL");
    await once(server, "exit");
    server = await start(url.host);
  }
  await producer.flush();

  expect(errors).toEqual([]);
  expect(duplicates).toBeGreaterThan(0);
  const read = await stream.stream({ live: false });
  expect(await read.json()).toEqual(Array.from({ length: sent }, (_, i) => i));
});
