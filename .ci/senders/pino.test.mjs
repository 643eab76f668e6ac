// Runs the recipe for pino from the guide, through a proxy that loses the first answer.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import test from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const server = process.env.ONCELOG_URL;
const json = { "Content-Type": "application/json" };

// A batch of these lines exceeds the default limit of a topic, and many of them are equal and logged in one millisecond.
const lines = 150;
const program = `for (let n = 0; n < ${lines}; n++) logger.info({ id: 7 }, "x".repeat(12_000));`;

test("pino", { timeout: 60_000 }, async (t) => {
  const created = await fetch(`${server}/topics/logs`, { method: "PUT", headers: json, body: JSON.stringify({ maxBatchBytes: 16 << 20 }) });
  assert.equal(created.status, 201);
  const answers = [];
  const proxy = createServer(async (request, response) => {
    const answer = await fetch(server + request.url, { method: "POST", headers: json, body: await buffer(request) });
    answers.push(await answer.json());
    if (answers.length === 1) {
      response.destroy();
    } else {
      response.writeHead(answer.status).end();
    }
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  t.after(() => proxy.close().closeAllConnections());

  const guide = await readFile(process.env.SHIPPERS_GUIDE, "utf8");
  const recipe = guide.match(/^```js\n(.*?)^```$/ms)[1].replace("localhost:8080", `127.0.0.1:${proxy.address().port}`);
  const file = fileURLToPath(new URL("app.mjs", import.meta.url));
  await writeFile(file, recipe + program);
  await promisify(execFile)(process.execPath, [file], { signal: t.signal });

  const stored = await (await fetch(`${server}/topics/logs/partitions/0`)).json();
  assert.equal(stored.nextOffset, lines, JSON.stringify(answers));
  assert.equal(answers[1].duplicate, true);
});
