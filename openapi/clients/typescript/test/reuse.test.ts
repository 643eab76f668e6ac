// A program may change its buffers and objects as soon as a call has returned.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type Transaction } from "oncelog";
import { all, harness } from "./harness.js";

const { server, client, request, topic, values } = harness();
const letters = [..."abcdef"];

const keyTypes = {
  Buffer: (memory: ArrayBuffer) => Buffer.from(memory),
  Uint8Array: (memory: ArrayBuffer) => new Uint8Array(memory),
  DataView: (memory: ArrayBuffer) => new DataView(memory),
  ArrayBuffer: (memory: ArrayBuffer) => memory,
};

for (const [type, viewOf] of Object.entries(keyTypes)) {
  test(`a key in a reused ${type} goes to its own partition`, async () => {
    const name = await topic(type, [], { partitions: 16 });
    const memory = new Uint8Array(1);
    const key = viewOf(memory.buffer) as Uint8Array;
    const writeAll = <T>(write: (...record: Parameters<Transaction["send"]>) => T) =>
      letters.map((letter) => {
        memory[0] = letter.charCodeAt(0);
        return write(name, letter, { key });
      });

    const [log, importer] = [client(), new Client(server.url, { producer: type, resume: true })];
    const acks = {
      send: await Promise.all(writeAll(log.send.bind(log))),
      append: await Promise.all(writeAll(log.append.bind(log))),
      transaction: await log.transaction((tx) => writeAll(tx.send)),
      resume: await Promise.all(writeAll(importer.send.bind(importer))),
    };

    const askServer = async (letter: string) => (await (await request("POST", `/topics/${name}/records?key=${letter}`, "1")).json()).partition;
    const expected = await Promise.all(letters.map(askServer));
    for (const [call, got] of Object.entries(acks)) assert.deepEqual([call, got.map(({ partition }) => partition)], [call, expected]);
  });
}

test("readers keep the options that they were given", async () => {
  const name = await topic("readers", [{ n: 0 }, { n: 1 }, { n: 2 }], { partitions: 2 });
  const where = { "body:/n": ["0"] };
  const [ofPartition, ofTopic] = [{ partition: 0, where }, { from: new Date(0), where }];
  const readers = [client().read(name, ofPartition), client().readTopic(name, ofTopic)];

  ofPartition.partition = 1;
  ofTopic.from.setFullYear(2200);
  where["body:/n"][0] = "2";

  for (const reader of readers) assert.deepEqual((await all(reader)).map(({ value }) => value), [{ n: 0 }]);
});

test("a worker keeps the options that it was given", async () => {
  const [name, own, other] = await Promise.all([topic("worked", ["bad"]), topic("own-letters"), topic("other-letters")]);
  await client().closeTopic(name);

  const options = { deadLetterTopic: own, maxAttempts: 1, onError: () => {} };
  const working = client().work(name, "c", () => Promise.reject(new Error("no")), options);
  options.deadLetterTopic = other;
  await working;

  assert.deepEqual([await values(own), await values(other)], [["bad"], []]);
});

test("changing the result of place does not change the producer's sequence", async () => {
  const [name, log] = [await topic("placed"), new Client(server.url, { producer: "placed" })];
  await log.send(name, "same");
  (await log.place(name)).nextSeq--;
  await log.send(name, "same");

  assert.deepEqual(await values(name), ["same", "same"]);
});
