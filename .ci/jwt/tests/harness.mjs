// What the tests of docs/jwt.md share: the guide's code, a server, and the recipe for a service.
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "oncelog";

const checkout = process.env.ONCELOG_CHECKOUT;
export const guide = readFileSync(join(checkout, "docs/jwt.md"), "utf8");
export const languages = process.env.ONCELOG_LANGUAGES.split(" ");

/** Returns the first code block of a language after a heading. Each text to replace must occur in it. */
export function codeBlock(heading, language, replacements = {}) {
  assert.ok(guide.includes(`# ${heading}\n`), `the guide has no heading "${heading}"`);
  const section = guide.slice(guide.indexOf(`# ${heading}\n`));
  let [, code] = section.match(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms"));
  for (const [printed, used] of Object.entries(replacements)) {
    assert.ok(code.includes(printed), `the guide's ${language} under "${heading}" lacks ${printed}`);
    code = code.replaceAll(printed, used);
  }
  return code;
}

export const newFolder = () => mkdtempSync(resolve("test-"));
export const freePorts = (count) => execFileSync("bash", [join(checkout, ".ci/free-ports"), String(count)], { encoding: "utf8" }).trim().split("\n");

/** Runs a script without blocking, because it may call a provider in this process. Returns its output. */
export async function shell(cwd, script) {
  const env = { ...process.env, ONCELOG_DATA: "oncelog-data" }; // tokens are created before the server starts
  return (await promisify(execFile)("bash", ["-ec", script], { cwd, env })).stdout.trim();
}

/** Waits until the condition holds. An exception counts as "not yet". */
export async function until(what, condition, seconds = 120) {
  for (const end = Date.now() + seconds * 1000; Date.now() < end; await sleep(50)) {
    if (await Promise.resolve().then(condition).catch(() => false)) return;
  }
  assert.fail(`still waiting for ${what}`);
}

/** Starts a command, which is killed at the end of the test if `kill` has not been called. */
export function start(t, cwd, command, { env = {}, stdio = ["pipe", "pipe", "inherit"] } = {}) {
  const child = spawn("bash", ["-c", `exec ${command}`], { cwd, stdio, env: { ...process.env, ...env } });
  const exited = once(child, "exit");
  const kill = () => child.kill("SIGKILL") && exited;
  t.after(kill);
  return { child, exited, kill };
}

/** Starts a server with the guide's grant for the service billing, and with that service's topic. */
export async function serveBilling(t, issuer) {
  const folder = newFolder();
  await shell(folder, codeBlock("A service that signs in at your provider", "sh", { "https://login.example.com": issuer }));
  const token = await shell(folder, "oncelog token create --scope admin");

  start(t, folder, "oncelog serve --listen 127.0.0.1:0 --listen-file url --log-level error");
  const readUrl = () => readFileSync(join(folder, "url"), "utf8").trim();
  await until("the server", readUrl);
  const admin = new Client(readUrl(), { token, onRetry() {} });
  await admin.createTopic("billing.invoices");
  return { folder, url: readUrl(), admin };
}

/** Saves the guide's program for a language, and returns the command that runs it. */
export async function buildService(language, { folder, url }, tokenEndpoint, edits = {}) {
  const replacements = { "https://login.example.com/token": tokenEndpoint, "http://127.0.0.1:8080": url, ...edits };
  const file = join(folder, { go: "main.go", python: "main.py", ts: "main.mjs" }[language]);
  writeFileSync(file, codeBlock("A service that signs in at your provider", language, replacements));

  if (language === "go") await shell(checkout, `go build -o "${folder}/main" "${file}"`);
  return { go: "./main", python: `"${process.env.ONCELOG_PYTHON}" main.py`, ts: "node main.mjs" }[language];
}

/** Starts a program of the guide. Returns a function that gives it an invoice, and returns the offset that it prints. */
export function startService(t, folder, command) {
  const { child } = start(t, folder, command, { env: { CLIENT_SECRET: "secret" } });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return async (invoice) => {
    child.stdin.write(`${invoice}\n`);
    const { value = "nothing, because it has ended" } = await lines.next();
    assert.match(value, /^offset \d+$/, `${command} printed ${value}`);
    return Number(value.split(" ")[1]);
  };
}

/** Returns a token of the service billing. */
export async function billingToken(tokenEndpoint) {
  const headers = { Authorization: `Basic ${btoa("billing:secret")}` };
  const response = await fetch(tokenEndpoint, { method: "POST", headers, body: new URLSearchParams({ grant_type: "client_credentials" }) });
  assert.equal(response.status, 200);
  return (await response.json()).access_token;
}

/** Returns the status of a request that needs a valid token, and whether the server says to retry it. */
export async function tryToken(url, token) {
  const response = await fetch(`${url}/topics/billing.invoices`, { headers: { Authorization: `Bearer ${token}` } });
  return `${response.status}${(await response.json()).retryable ? " retryable" : ""}`;
}

export async function storedValues(client, topic) {
  const values = [];
  for await (const { value } of client.readTopic(topic)) values.push(typeof value === "string" ? value : new TextDecoder().decode(value));
  return values;
}
