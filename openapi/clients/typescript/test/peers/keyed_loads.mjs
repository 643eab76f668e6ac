// TypeScript's load generator for `.ci/peers`. cmd/benchmarks/partitions.go describes how it is run.
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

/** Between two flushes. */
const bulkRecords = 10_000;
/** For a reader or a worker. */
const storedRecords = 30_000;

const [library, address, topic, partitions, load] = process.argv.slice(2);
const isAppend = load.startsWith("append-");
const latencies = [];
let sent = 0;

const times = (length, make) => Array.from({ length }, make);

function nextRecord() {
  const id = sent++;
  return { key: String(id), value: { id, type: "order.placed", customer: "anna@example.com", total: 17.5, paid: true } };
}

async function oncelog() {
  const { Client } = await import(resolve(process.env.ONCELOG_CHECKOUT, "openapi/clients/typescript/dist/index.js"));
  const log = new Client(address);
  await log.createTopic(topic, { partitions: Number(partitions) });

  const send = () => {
    const { key, value } = nextRecord();
    return isAppend ? log.append(topic, value, { key, idempotencyKey: key }) : log.send(topic, value, { key });
  };
  return { log, send, sendBulk: (records) => Promise.all(times(records, send)), close: () => log.deleteTopic(topic) };
}

/** kafkajs does not batch by itself, so in bulk it gets the records in lists. */
async function kafka() {
  const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs");
  const cluster = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
  const [admin, producer] = [cluster.admin(), cluster.producer({ idempotent: true })];
  await admin.createTopics({ topics: [{ topic, numPartitions: Number(partitions) }], waitForLeaders: false });
  await producer.connect();

  const nextMessage = () => {
    const { key, value } = nextRecord();
    return { key, value: JSON.stringify(value) };
  };
  const sendList = (records) => producer.send({ topic, messages: times(records, nextMessage) });
  const listRecords = Math.min(1_000 * Number(partitions), bulkRecords);
  return {
    send: () => sendList(1),
    async sendBulk(records) {
      for (let done = 0; done < records; done += listRecords) await sendList(listRecords);
    },
    async close() {
      await admin.deleteTopics({ topics: [topic] });
      await Promise.all([admin.disconnect(), producer.disconnect()]);
    },
  };
}

const client = await { oncelog, kafka }[library]();

async function sendTimed(due) {
  await client.send();
  latencies.push(performance.now() - due);
}

const waiting = (callers) => async (end) => {
  await Promise.all(times(callers, async () => {
    for (let now = performance.now(); now < end; now = performance.now()) await sendTimed(now);
  }));
  return latencies.length;
};

/** Each load runs until a time, and returns how many records it has handled. */
const loads = {
  waiting: waiting(64),
  "append-64": waiting(64),
  "send-64": waiting(64),
  "append-1": waiting(1),
  "send-1": waiting(1),

  async "paced-300"(end) {
    const sends = [];
    for (let due = performance.now(); due < end; due += 1000 / 300) {
      const waitMs = due - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      sends.push(sendTimed(due));
    }
    return (await Promise.all(sends)).length;
  },

  async bulk(end) {
    let records = 0;
    for (; performance.now() < end; records += bulkRecords) await client.sendBulk(bulkRecords);
    return records;
  },

  async reader(end) {
    let records = 0;
    while (performance.now() < end) for await (const _ of client.log.readTopic(topic)) records++;
    return records;
  },

  async worker(end) {
    const stop = new AbortController();
    let records = 0;
    const handle = () => {
      if (++records === storedRecords || performance.now() > end) stop.abort();
    };
    await client.log.work(topic, randomUUID(), handle, { signal: stop.signal });
    return records;
  },
};

if (["reader", "worker"].includes(load)) await client.sendBulk(storedRecords);

for await (const seconds of createInterface({ input: process.stdin })) {
  latencies.length = 0;
  const began = performance.now();
  const records = await loads[load](began + 1000 * Number(seconds));
  const rate = (1000 * records) / (performance.now() - began);
  console.log(JSON.stringify({ rate, latencyMs: latencies.sort((a, b) => a - b)[latencies.length >> 1] }));
}
await client.close();
