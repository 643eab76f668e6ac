import assert from "node:assert/strict";
import { test } from "node:test";
import { History } from "../static/status/lanes.js";

const zero = { records: 0, refused: 0, hooksRefused: 0, gaps: 0, fenced: 0, reused: 0, failed: 0, deadLetters: 0 };
const sample = (second, totals) => ({ instance: "a", at: `2026-01-02T03:04:0${second}Z`, commits: { p99Micros: 0 }, totals: { ...zero, ...totals } });

test("a rate is unknown until there are two samples", () => {
  const history = new History();
  history.add(sample(1, { records: 5 }));
  assert.equal(history.rate("records"), null);
  history.add(sample(2, { records: 12 }));
  assert.equal(history.rate("records"), 7);
});

test("refused appends include those that have a row of their own", () => {
  const history = new History();
  history.add(sample(1));
  history.add(sample(2, { refused: 1, hooksRefused: 2, gaps: 4, fenced: 8, reused: 16 }));
  assert.equal(history.sum("refused"), 31);
});

test("the server's start is marked for as long as it is in the chart", () => {
  for (const [startedAt, want] of [["03:04:05", 59], ["03:04:04", 58], ["02:59:10", 0], ["02:59:09", null], ["03:10:00", 59]]) {
    const history = new History();
    history.add({ ...sample(7), startedAt: `2026-01-02T${startedAt}Z` });
    assert.equal(history.binsBeforeStart(), want, `started at ${startedAt}`);
  }
});
