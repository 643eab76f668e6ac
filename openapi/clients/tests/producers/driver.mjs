// Calls the TypeScript client for the scenarios. drivers.py describes the commands and the lines.
import { createInterface } from "node:readline";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../typescript/dist/index.js";

let client;

const say = (line) => console.log(JSON.stringify(line));
console.warn = (...parts) => say({ warning: parts.join(" ") });

function describe({ code = "exception", outcome = "", status = 0, message }) {
  return { code, outcome, status, message, stopped: code === "stopped" };
}

function report({ call }, result) {
  return result.then(
    ({ partition, offset, duplicate }) => say({ call, ack: { partition, offset, duplicate } }),
    (error) => say({ call, error: describe(error) }),
  );
}

const routing = ({ key, partition }) => ({ key: key ?? undefined, partition: partition ?? undefined });

async function createTopic({ url, body }) {
  const response = await fetch(url, { method: "PUT", body, headers: { "Content-Type": "application/json" } });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

async function* paced(records) {
  for (const record of records) {
    if (record.pause) await sleep(1000 * record.pause);
    for (const request of record.create) await createTopic(request);
    yield record;
  }
}

const methods = {
  async send(records) {
    for await (const record of paced(records)) report(record, client.send(record.topic, record.value, routing(record)));
  },

  async append(records) {
    for await (const record of paced(records)) {
      const options = { ...routing(record), idempotencyKey: record.idempotency_key };
      await report(record, client.append(record.topic, record.value, options));
    }
  },

  async transaction(records) {
    const acks = client.transaction((tx) => {
      for (const record of records) tx.send(record.topic, record.value, routing(record));
    });
    await Promise.all(records.map((record, i) => report(record, acks.then((all) => all[i]))));
  },
};

const commands = {
  open({ url, name, resume, timeout }) {
    client = new Client(url, { giveUpAfter: 1000 * timeout, ...(name && { producer: name, resume }) });
  },

  async write({ method, senders, then, close_after: closeAfter }) {
    const writing = Promise.all(senders.map(methods[method]));
    try {
      if (closeAfter) await sleep(1000 * closeAfter).then(() => client.close());
    } finally {
      await writing; // also if `close` throws the error of an earlier send
    }
    if (then !== "wait") await client[then]();
  },

  close: () => client.close(),
};

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  let error = null;
  try {
    await commands[command.do](command);
  } catch (thrown) {
    error = describe(thrown);
  }
  await nextTurn(); // the records that have their results report them first
  say({ done: true, error });
}
process.exit();
