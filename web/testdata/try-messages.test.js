import assert from "node:assert/strict";
import { test } from "node:test";
import { requestLines } from "../static/status/try-messages.js";

const highlighted = (lines) => lines.filter((line) => line.isHighlighted).map((line) => line.text.trim());

test("a batch is indented, and only its epoch and first sequence number are highlighted", () => {
  const lines = requestLines("batches", {}, '{"pid":7,"epoch":1,"baseSeq":2,"records":[{"valueText":"epoch"}]}');
  assert.deepEqual(lines.slice(0, 4).map((line) => line.text), ["POST …/batches", "", "{", '  "pid": 7,']);
  assert.deepEqual(highlighted(lines), ['"epoch": 1,', '"baseSeq": 2,']);
});

test("a single record has its idempotency key highlighted, whatever its value is", () => {
  const lines = requestLines("records", { "Idempotency-Key": "order-17" }, JSON.stringify('\n  "epoch": 1'));
  assert.deepEqual(highlighted(lines), ["Idempotency-Key: order-17"]);
});
