// A server that offers HTTP/2 over TLS, which the fetch of Node.js uses.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { Client } from "oncelog";
import { harness } from "./harness.js";

const folder = mkdtempSync(join(tmpdir(), "oncelog-tls-"));
const [cert, key] = [join(folder, "cert.pem"), join(folder, "key.pem")];
const selfSigned = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1";
execFileSync("openssl", [...selfSigned.split(" "), "-keyout", key, "-out", cert], { stdio: "pipe" });
after(() => rmSync(folder, { recursive: true }));

const { server } = harness("--http2", "--tls-cert", cert, "--tls-key", key, "--auto-create-topics", "1");

/** Runs a program that trusts the server's certificate, and returns the JSON that it has printed. */
async function run(code: string): Promise<unknown> {
  const program = `import { Client } from "oncelog"; const url = new URL("${server.url}"); ${code}; process.exit();`;
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: cert };
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env });
  return JSON.parse(stdout);
}

test("after a timeout, the retry leaves a dead connection", async () => {
  // The relay stops forwarding on its open connections, like a NAT that has dropped them. New connections work.
  const offset = await run(`
    import { once } from "node:events";
    import { connect, createServer } from "node:net";
    const sockets = [];
    const relay = createServer((near) => {
      const far = connect(url.port, url.hostname);
      for (const socket of [near, far]) sockets.push(socket.on("error", () => {}));
      near.pipe(far).pipe(near);
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    const log = new Client("https://127.0.0.1:" + relay.address().port, { giveUpAfter: 60_000, onRetry() {} });
    await log.send("dead", 0);
    for (const socket of sockets) socket.unpipe();
    const realTimeout = setTimeout;
    globalThis.setTimeout = (call, ms, ...rest) => realTimeout(call, ms >= 30_000 && ms < 31_000 ? 3_000 : ms, ...rest);
    console.log((await log.send("dead", 1)).offset);`);
  assert.equal(offset, 1);
});

test("requests still go through the program's global dispatcher", async () => {
  const seen = await run(`
    new Request(url); // loads undici
    const [name, seen] = [Symbol.for("undici.globalDispatcher.2"), []];
    const original = globalThis[name];
    globalThis[name] = { dispatch: (options, handler) => seen.push([options.path, options.allowH2]) && original.dispatch(options, handler) };
    await new Client(url.href).describeTopic("nowhere").catch(() => {});
    console.log(JSON.stringify(seen));`);
  assert.deepEqual(seen, [["/topics/nowhere", false]]);
});

test("only the global fetch gets a dispatcher, and only where it would use HTTP/2", async (t) => {
  const sent = t.mock.method(globalThis, "fetch", async () => new Response("", { status: 404 }));
  for (const log of [new Client(server.url), new Client(server.url, { fetch }), new Client(server.url.replace("https", "http"))]) {
    await assert.rejects(log.describeTopic("t"), { status: 404 });
  }
  assert.deepEqual(sent.mock.calls.map((call) => "dispatcher" in Object(call.arguments[1])), [true, false, false]);
});

test("a new program's first burst is stored over a slow link", async () => {
  // The relay's connections share 32 kB/s in each direction.
  const offsets = await run(`
    import { once } from "node:events";
    import { connect, createServer } from "node:net";
    const freeAt = { up: 0, down: 0 };
    const carry = (from, to, direction) => from.on("error", () => {}).on("close", () => to.destroy()).on("data", (chunk) => {
      freeAt[direction] = Math.max(freeAt[direction], performance.now()) + chunk.length / 32;
      from.pause();
      setTimeout(() => to.write(chunk, () => from.resume()), freeAt[direction] - performance.now());
    });
    const relay = createServer((near) => {
      const far = connect(url.port, url.hostname);
      carry(near, far, "up");
      carry(far, near, "down");
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    await new Client(url.href).createTopic("wide", { partitions: 48 });
    const log = new Client("https://127.0.0.1:" + relay.address().port, { onRetry() {} });
    const acks = await Promise.all(Array.from({ length: 48 }, (_, partition) => log.send("wide", 0, { partition })));
    console.log(JSON.stringify(acks.map(({ offset }) => offset)))`);

  assert.deepEqual(offsets, Array(48).fill(0));
});
