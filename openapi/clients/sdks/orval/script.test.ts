// An example and smoke test for the client that orval generates with the configuration in docs/sdks.md.
//   node script.test.js URL TOPIC TOKEN
// The URL is unused, because it is part of the generated client.
import assert from "node:assert/strict";
import { allocateProducer, appendBatch, appendOneRecord, createTopic, readTopic } from "./api.js";

const [, , , topic, token] = process.argv;
assert(topic && token, "usage: script URL TOPIC TOKEN");
const headers = { Authorization: `Bearer ${token}` };

assert.equal((await createTopic({ name: topic })).status, 401);
assert.equal((await createTopic({ name: topic }, { headers })).status, 201);

const producer = await allocateProducer({ headers });
assert(producer.status === 201, JSON.stringify(producer.data));

const batch = { pid: producer.data.pid, epoch: producer.data.epoch, baseSeq: 0, records: [{ value: { order: 17 } }] };
const keyed = { headers: { ...headers, "Idempotency-Key": "order-18" } };
for (const isRetry of [false, true]) {
  for (const response of [
    await appendBatch(topic, 0, batch, {}, { headers }),
    await appendOneRecord(topic, { order: 18 }, {}, keyed),
  ]) {
    assert(response.status === 200, JSON.stringify(response.data));
    assert.equal(response.data.duplicate, isRetry);
  }
}

const gap = await appendBatch(topic, 0, { ...batch, baseSeq: 5 }, {}, { headers });
assert(gap.status === 409, JSON.stringify(gap.data));
assert.equal(gap.data.code, "out-of-order-sequence");

const read = await readTopic(topic, {}, { headers });
assert(read.status === 200, JSON.stringify(read.data));
assert.deepEqual(
  read.data.records.map((record) => record.value),
  [{ order: 17 }, { order: 18 }],
);

console.log("orval: all steps done");
