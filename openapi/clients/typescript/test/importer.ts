// An importer for ../../tests/import_kills.py: importer.js URL TOPIC.
import { createInterface } from "node:readline";
import { Client } from "oncelog";

const [url = "", topic = ""] = process.argv.slice(2);

const log = new Client(url, { producer: topic, resume: true });
for await (const line of createInterface({ input: process.stdin })) {
  const n = Number(line);
  log.send(topic, n, { key: `k${n % 37}` }).catch(() => {}); // close() throws the error
  if (n % 500 === 0) await log.flush();
}
await log.close();
