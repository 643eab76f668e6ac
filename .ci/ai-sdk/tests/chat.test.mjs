// Runs the guide's recipe as written, but for the server's address, through reloads, Stop, errors and kills.

import assert from "node:assert/strict";
import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { AbstractChat, DefaultChatTransport } from "ai";
import { Client } from "oncelog";

const guide = readFileSync("streams.md", "utf8");
const program = process.env.ONCELOG_BINARY;
const wordsOf = (command) => guide.match(new RegExp(`^oncelog (${command}[^>\n]*)`, "m"))[1].trim().split(" ");

async function until(condition, what = () => condition) {
  for (const deadline = Date.now() + 120_000; !condition(); await sleep(20)) {
    assert.ok(Date.now() < deadline, `timed out: ${what()}`);
  }
}

async function kill(child) {
  if (child.kill("SIGKILL")) await once(child, "exit");
}

async function startServer(address) {
  rmSync("url", { force: true });
  const child = spawn(program, [...wordsOf("serve"), "--listen", address, "--listen-file", "url"], { stdio: "ignore" });
  await until(() => existsSync("url"));
  return child;
}

async function startBackend(t) {
  const child = Object.assign(fork("backend.mjs", { silent: true }), { told: [], errors: "" });
  t.after(() => kill(child));
  child.on("message", (message) => child.told.push(message));
  child.stderr.on("data", (text) => {
    child.errors += text;
  });
  await until(() => child.told.length > 0, () => child.errors);
  return Object.assign(child, { url: child.told[0] });
}

/** A page with useChat, which is this base class with its state in React. */
class Page extends AbstractChat {
  constructor(id, backend) {
    const messages = [];
    const state = {
      status: "ready",
      messages,
      pushMessage: (message) => messages.push(message),
      replaceMessage: (index, message) => messages.splice(index, 1, message),
      snapshot: (value) => structuredClone(value),
    };
    super({ id, state, transport: new DefaultChatTransport({ api: backend.url }) });
  }

  shows(text, status) {
    const shown = () => `${this.lastMessage?.parts.map((part) => part.text ?? "").join("") ?? ""}|${this.status}`;
    return until(() => shown() === `${text}|${status}`, () => `the page shows ${shown()} (${this.error}), not ${text}|${status}`);
  }
}

function reload(id, backend) {
  const page = new Page(id, backend);
  page.resumeStream();
  return page;
}

/** Asks a backend for an answer, and leaves the page after the first word. Returns a page that has resumed at another backend. */
async function askAndReload(t, id) {
  const writer = await startBackend(t);
  const first = new Page(id, writer);
  first.sendMessage({ text: "Hello" });
  await until(() => writer.told.includes("asked"), () => writer.errors);
  writer.send({ say: "One " });
  await first.shows("One ", "streaming");
  await first.stop();
  const page = reload(id, reader);
  await page.shows("One ", "streaming");
  return { writer, page };
}

process.env.ONCELOG_TOKEN = execFileSync(program, wordsOf("token create"), { encoding: "utf8", stdio: "pipe" });
// An address of its own, so that no other program takes the port while the server is down.
let server = await startServer(process.platform === "linux" ? "127.0.41.2:0" : "127.0.0.1:0");
process.on("exit", () => server.kill("SIGKILL"));
after(() => kill(server));
const url = readFileSync("url", "utf8").trim();
const [before, rest] = guide.match(/^```js\n(.*?)^```/ms)[1].split("http://127.0.0.1:8080");
assert.ok(rest, "the recipe has another address");
writeFileSync("recipe.mjs", before + url + rest);
const log = new Client(url, { token: process.env.ONCELOG_TOKEN });
const reader = await startBackend({ after });

test("each piece comes once, although oncelog is killed", async (t) => {
  const { writer, page } = await askAndReload(t, "killed");
  writer.send({ say: "two\n" });
  await kill(server);
  writer.send({ say: "😀" });
  writer.send({ end: true });
  server = await startServer(new URL(url).host);
  await page.shows("One two\n😀", "ready");
  await reload("killed", reader).shows("One two\n😀", "ready");
});

describe("answers that do not go as planned", { concurrency: true }, () => {
  test("there is nothing to resume after the expiry", async () => {
    assert.equal((await fetch(`${reader.url}/expired/stream`)).status, 204);
  });

  test("Stop ends the model and the page", async (t) => {
    const { writer, page } = await askAndReload(t, "stopped");
    await log.closeTopic("answer.stopped");
    await page.shows("One ", "ready");
    await until(() => writer.told.includes("aborted"));
    assert.equal(writer.errors, "");
  });

  test("a slow model is no error", async (t) => {
    const { writer, page } = await askAndReload(t, "slow");
    await sleep(17_000); // longer than the recipe waits for a heartbeat
    writer.send({ end: true });
    await page.shows("One ", "ready");
  });

  test("half an answer is an error if the backend is killed", async (t) => {
    const { writer, page } = await askAndReload(t, "abandoned");
    await kill(writer);
    await page.shows("One ", "error");
  });

  for (const [id, fault] of Object.entries({ failed: { fail: "overloaded" }, cut: { cut: "reset" }, refused: { say: "x".repeat(2_000_000) } })) {
    test(`a ${id} answer is an error, and the backend lives on`, async (t) => {
      const { writer, page } = await askAndReload(t, id);
      writer.send(fault);
      await page.shows("One ", "error");
      assert.equal(writer.exitCode, null, writer.errors);
    });
  }
});
