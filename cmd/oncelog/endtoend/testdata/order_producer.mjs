// The TypeScript client as a scriptOrderProducer, whose comment describes the input and the output.
import { createInterface } from "node:readline";
import { Client } from "../../../../openapi/clients/typescript/dist/index.js";

const [url, name] = process.argv.slice(2);
const log = new Client(url, name ? { producer: name } : {});

const calls = {
  async send(values) {
    const acks = await Promise.all(values.map((value) => log.send("orders", value)));
    return acks.at(-1).duplicate ? "duplicate" : "stored";
  },

  async transact([value]) {
    await log.transaction((tx) => tx.send("orders", value));
    return "stored";
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [call, ...values] = line.split(" ");
  console.log(await calls[call](values).catch((error) => `${error.code} ${error.message}`));
}
