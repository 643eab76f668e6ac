import assert from "node:assert/strict";
import { test } from "node:test";
import { partitionOf } from "../src/record.js";
import { bytes, harness, upTo } from "./harness.js";

const { request, topic } = harness();

test("the client and the server choose the same partition for a key, short or long, ASCII or not", async () => {
  const name = await topic("keys", [], { partitions: 97 });
  const stems = [...upTo(9), 63, 64].map((length) => "customer-".repeat(8).slice(0, length));

  for (const key of stems.flatMap((stem) => ["z", "ü", "€", "🚲"].map((last) => stem + last))) {
    const response = await request("POST", `/topics/${name}/records?key=${encodeURIComponent(key)}`, "1");
    const { partition } = (await response.json()) as { partition: number };
    assert.deepEqual([partitionOf(key, 97), partitionOf(bytes(key), 97)], [partition, partition], key);
  }
});
