// TypeScript's consumer for `.ci/peers live`. cmd/benchmarks/live_consumer.go describes how it is run.
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const [library, address, topic, kind, handlerMs] = process.argv.slice(2);
const arrivals = [];

function handle(text) {
  const { number, sentMs } = JSON.parse(text);
  arrivals.push({ number, latencyMs: performance.timeOrigin + performance.now() - sentMs });
  return handlerMs === "0" ? undefined : sleep(Number(handlerMs));
}

async function oncelog() {
  const { Client } = await import(resolve(process.env.ONCELOG_CHECKOUT, "openapi/clients/typescript/dist/index.js"));
  const log = new Client(address);

  if (kind === "transform") {
    return log.transform(topic, "live", async ({ value }, tx) => {
      await handle(value);
      tx.send(`${topic}-results`, value);
    });
  }
  return log.work(topic, "live", ({ value }) => handle(value), kind === "concurrent" ? { concurrency: 32 } : {});
}

async function kafka() {
  const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs");
  const consumer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).consumer({ groupId: topic });

  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => handle(message.value) });
}

createInterface({ input: process.stdin })
  .on("line", () => console.log(JSON.stringify(arrivals.splice(0))))
  .on("close", () => process.exit(0));
await { oncelog, kafka }[library]();
