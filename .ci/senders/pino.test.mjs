// Runs the recipe for pino from the guide, through a proxy that loses an answer, and through an outage.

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

// Starts a proxy, and returns a file with the recipe for that proxy and a topic, followed by a program.
async function application(t, topic, handle, program) {
  const created = await fetch(`${server}/topics/${topic}`, { method: "PUT", headers: json, body: JSON.stringify({ maxBatchBytes: 16 << 20 }) });
  assert.equal(created.status, 201);
  const proxy = createServer(async (request, response) => {
    const body = await buffer(request);
    await handle(() => fetch(server + request.url, { method: "POST", headers: json, body }), response);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  t.after(() => proxy.close().closeAllConnections());

  const guide = await readFile(process.env.SHIPPERS_GUIDE, "utf8");
  const recipe = guide.match(/^```js\n(.*?)^```$/ms)[1];
  const file = fileURLToPath(new URL(`${topic}.mjs`, import.meta.url));
  await writeFile(file, recipe.replace("localhost:8080/topics/logs", `127.0.0.1:${proxy.address().port}/topics/${topic}`) + program);
  return file;
}

async function stored(topic) {
  return (await (await fetch(`${server}/topics/${topic}/partitions/0`)).json()).nextOffset;
}

test("pino with a lost answer", { timeout: 60_000 }, async (t) => {
  // A batch of these lines exceeds the default limit of a topic, and many of them are equal and logged in one millisecond.
  const lines = 150;
  const answers = [];
  const loseFirst = async (forward, response) => {
    const answer = await forward();
    answers.push(await answer.json());
    if (answers.length === 1) {
      response.destroy();
    } else {
      response.writeHead(answer.status).end();
    }
  };
  const file = await application(t, "logs", loseFirst, `for (let n = 0; n < ${lines}; n++) logger.info({ id: 7 }, "x".repeat(12_000));`);
  await promisify(execFile)(process.execPath, [file], { signal: t.signal });

  assert.equal(await stored("logs"), lines, JSON.stringify(answers));
  assert.equal(answers[1].duplicate, true);
});

test("pino with an outage that outlasts its default buffer", { timeout: 300_000 }, async (t) => {
  const lines = 105_000;
  let down = true;
  let lastLineArrives;
  const lastLine = new Promise((resolve) => {
    lastLineArrives = resolve;
  });
  const refuseWhileDown = async (forward, response) => {
    if (down) {
      response.writeHead(503).end();
      return;
    }
    const answer = await forward();
    const { offset } = await answer.json();
    response.writeHead(answer.status).end();
    if (offset + 100 >= lines) lastLineArrives();
  };
  const program = `
    for (let n = 0; n < ${lines}; n++) logger.info(n);
    logger[pino.symbols.streamSym].on("ready", function () {
      this.flushSync(); // the transport has all lines
      console.log("logged");
    });
    process.stdin.resume();`;
  const child = execFile(process.execPath, [await application(t, "outage", refuseWhileDown, program)]);
  t.after(() => child.kill());
  const warning = once(child.stderr, "data"); // it warns when it drops lines
  await once(child.stdout, "data");
  down = false;
  assert.ifError(await Promise.race([lastLine, warning]));

  assert.equal(await stored("outage"), lines);
});
