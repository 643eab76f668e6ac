// Compares this client with that of release 0.7, which it takes from git, in records a second.
//   speed.js [PATTERN [MODULES KAFKA]]
// PATTERN selects loads by name. With a node_modules and a broker, as peers/run passes them, ioredis and kafkajs take part.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "oncelog";
import { Server } from "./faults.js";
import { checkout, upTo } from "./harness.js";

const release = "ea1f1ef";
const rounds = 5;
const [pattern = "", modules, broker] = process.argv.slice(2);

/** Takes one turn, and returns how many records that were. */
type Turn = () => Promise<number>;
type Send = (value: object) => Promise<unknown>;

const event = (n: number) => ({ id: n, type: "order.placed", customer: "anna@example.com", total: 17.5, items: ["a", "b"], paid: true });
const median = (numbers: number[]) => Number([...numbers].sort((a, b) => a - b)[numbers.length >> 1]);

/** Lets the sides take turns, after one round to warm up, and prints how the first compares with each other one. */
async function compare(load: string, sides: Record<string, () => Turn | Promise<Turn>>): Promise<void> {
  if (!new RegExp(pattern).test(load)) return;
  const turns: { name: string; turn: Turn; rates: number[] }[] = [];
  for (const [name, prepare] of Object.entries(sides)) turns.push({ name, turn: await prepare(), rates: [] });
  for (let round = 0; round <= rounds; round++) {
    for (const { turn, rates } of turns) {
      const began = performance.now();
      const records = await turn();
      if (round > 0) rates.push((records * 1000) / (performance.now() - began));
    }
  }
  const ours = turns[0]?.rates ?? [];
  const others = turns.slice(1).map(({ name, rates }) => {
    const ratios = rates.map((rate, round) => Number(ours[round]) / rate);
    const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((ratio) => ratio.toFixed(2));
    return `; ${name} ${Math.round(median(rates))}/s, ${middle} × (${least} to ${most})`;
  });
  console.log(`typescript, ${load}: ${Math.round(median(ours))}/s${others.join("")}`);
}

function callers(send: Send): Turn {
  return async () => {
    let count = 0;
    const end = performance.now() + 1000;
    const call = async () => {
      while (performance.now() < end) await send(event(count++));
    };
    await Promise.all(upTo(64).map(call));
    return count;
  };
}

const nobodyWaits = (send: Send): Turn => async () => (await Promise.all(upTo(100_000).map((n) => send(event(n))))).length;

const folder = mkdtempSync(join(tmpdir(), "oncelog-"));
const server = new Server();
const endings: (() => unknown)[] = [() => rmSync(folder, { recursive: true }), () => server.close()];
const peer = (name: string) => createRequire(join(String(modules), "peers.js"))(name);

/** Redis syncs before it answers, as oncelog does. Its entries have no ids to recognise a retry by. */
async function ioredis(): Promise<Turn> {
  const free = createServer().listen(0, "127.0.0.1");
  await once(free, "listening");
  const { port } = free.address() as AddressInfo;
  await once(free.close(), "close");
  const flags = ["--bind", "127.0.0.1", "--port", String(port), "--dir", folder, "--save", "", "--appendonly", "yes", "--appendfsync", "always"];
  const program = spawn("redis-server", flags, { stdio: "ignore" });
  const redis = new (peer("ioredis"))(port, "127.0.0.1").on("error", () => {}); // until it listens
  endings.push(() => program.kill() && once(program, "exit"), () => redis.disconnect());
  return callers((value) => redis.xadd("speed", "*", "value", JSON.stringify(value)));
}

/** kafkajs does not batch by itself, so it gets the records in lists of a thousand. */
async function kafkajs(): Promise<Turn> {
  const { Kafka, logLevel } = peer("kafkajs");
  const [kafka, topic] = [new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING }), `speed-${Date.now()}`];
  const [admin, producer] = [kafka.admin(), kafka.producer({ idempotent: true })];
  endings.push(() => Promise.all([admin.disconnect(), producer.disconnect()]));
  await admin.createTopics({ topics: [{ topic, numPartitions: 1 }], waitForLeaders: false });
  await producer.connect();
  return async () => {
    for (const list of upTo(100)) await producer.send({ topic, messages: upTo(1000).map((n) => ({ value: JSON.stringify(event(1000 * list + n)) })) });
    return 100_000;
  };
}

let consumers = 0;

/** Works off the first records of a topic as a new consumer. */
function worker(log: Client, topic: string, records: number, handle: () => unknown, concurrency?: number): Turn {
  return async () => {
    const stop = new AbortController();
    let count = 0;
    const handler = () => {
      if (++count === records) stop.abort();
      return handle();
    };
    await log.work(topic, `c${consumers++}`, handler, { signal: stop.signal, ...(concurrency && { concurrency }) });
    return count;
  };
}

await server.start();
try {
  const archive = execFileSync("git", ["-C", checkout, "archive", `${release}:openapi/clients/typescript`], { maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", folder], { input: archive });
  const earlier: typeof import("oncelog") = await import(join(folder, "dist/index.js"));
  const [log, old] = [new Client(server.url), new earlier.Client(server.url)];
  for (const topic of ["sent", "full"]) await log.createTopic(topic);
  await Promise.all(upTo(100_000).map((n) => log.send("full", { n }, { key: `k${n % 1000}` })));

  const both = (turn: (client: Client) => Turn) => ({ ours: () => turn(log), "0.7": () => turn(old) });
  const sender = (client: Client): Send => (value) => client.send("sent", value);
  const read: Turn = async () => {
    let count = 0;
    for await (const _ of log.read("full")) count++;
    return count;
  };
  await compare("64 callers", { ...both((client) => callers(sender(client))), ...(modules && { ioredis }) });
  await compare("nobody waits", { ...both((client) => nobodyWaits(sender(client))), ...(modules && { kafkajs }) });
  await compare("a worker with an empty handler", { ...both((client) => worker(client, "full", 100_000, () => {})), read: () => read });
  await compare("concurrency 64, 200 ms a record", { ours: () => worker(log, "full", 1280, () => sleep(200), 64) });
} finally {
  for (const end of endings.reverse()) await end();
}
