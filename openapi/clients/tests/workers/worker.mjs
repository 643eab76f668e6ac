// The TypeScript client's worker of the scenarios. stage.py describes its arguments and its lines.
import { createInterface } from "node:readline";
import { Client } from "../../typescript/dist/index.js";

const [url, topic, options] = process.argv.slice(2);
const waiting = new Map();
const stop = new AbortController();
let calls = 0;

async function handle(record) {
  const { partition, offset, key } = record;
  const number = String(calls++);
  const outcome = new Promise((resolve) => waiting.set(number, resolve));
  console.log(`call ${number} ${partition} ${offset} ${key ?? ""}`);
  const word = await outcome;
  waiting.delete(number);
  if (word !== "ok" && changesRecords) change(record);
  if (word !== "ok") throw new Error("the scenario refuses it");
  if (writer) await write(record);
}

function change(record) {
  record.key = "changed";
  record.value.of = "changed";
  record.headers[0][1] = "changed";
}

function write({ key, offset, value, headers }) {
  const to = writer.topic.replace("{key}", key);
  if (key === "send") return writerClient.send(to, value, { headers });
  if (key === "unawaited") return void log.send(to, value, { headers });
  if (key === "append") return writerClient.append(to, value, { headers, idempotencyKey: String(offset) });
  return writerClient.transaction((tx) => tx.send(to, value, { headers }));
}

async function copyToResults(record, tx) {
  await handle(record);
  const { key, value, headers } = record;
  tx.send(results.replace("{key}", key), padding ? key + " ".repeat(padding) : value, { headers });
}

const outcomes = createInterface({ input: process.stdin });
outcomes.on("line", (line) => {
  const [number, word] = line.split(" ");
  waiting.get(number)(word);
});
outcomes.on("close", () => process.exit(1));
process.on("SIGTERM", () => stop.abort());
console.log("ready");
const { results, padding, writer, changesRecords, ...given } = JSON.parse(options);
const writerClient = writer && new Client(writer.url ?? url, { producer: writer.name ?? undefined });
const settings = {
  ...given,
  signal: stop.signal,
  onError: () => {},
  onTrimmed: (_, records) => console.log(`trimmed ${records}`),
  onLeaseLost: (_, error) => {
    console.log("lost");
    console.error(`${error.message}; outcome: ${error.outcome}`);
  },
};
const log = new Client(url);
await (results ? log.transform(topic, "c", copyToResults, settings) : log.work(topic, "c", handle, settings));
process.stdin.unref(); // now the program must end by itself, or else the worker has left something behind
