import assert from "node:assert/strict";
import { test } from "node:test";
import { NewestRecords } from "../static/status/newest-records.js";

// Returns consecutive records of a partition, with timestamps in the given years.
const records = (partition, firstOffset, ...years) => years.map((year, i) => ({ partition, offset: firstOffset + i, timestamp: `${year}-01-01T00:00:00.000Z` }));
const positions = (newest) => newest.records().map((r) => `${r.partition}/${r.offset}`).join(" ");

test("timestamps interleave partitions, but never reorder one", () => {
  const newest = new NewestRecords(4);
  newest.addPage([...records(0, 0, 2021, 2023, 1999), ...records(1, 0, 2020, 2022)], true);
  assert.equal(positions(newest), "0/2 0/1 1/1 0/0");
});

test("a record that arrives later comes first, whatever the timestamps", () => {
  const newest = new NewestRecords(2);
  newest.addPage(records(0, 0, 2999, 2999), true);
  newest.addPage(records(1, 0, 1999), true);
  assert.equal(positions(newest), "1/0 0/1");

  newest.addPage([...records(0, 2, 2020), ...records(1, 1, 2021)], true);
  assert.equal(positions(newest), "1/1 0/2");
});

test("a backlog is skipped, and an idle partition does not become new", () => {
  const newest = new NewestRecords(2);
  const idle = records(0, 0, 2025, 2025);
  newest.addPage(idle, true);
  assert.deepEqual(newest.addPage(records(1, 0, 1999, 1999, 1999), false), { skip: true });
  assert.deepEqual(newest.addPage(idle, false), { skip: false });

  newest.addPage(records(1, 500, 1999, 1999), true);
  assert.equal(positions(newest), "1/501 1/500");
});

test("records that each fill a page are read to the end", () => {
  const newest = new NewestRecords(2);
  for (const record of [...records(0, 0, 2021, 2024), ...records(1, 0, 2022, 2023)]) {
    assert.deepEqual(newest.addPage([record], false), { skip: false });
  }
  assert.equal(positions(newest), "0/1 1/1");
});

test("each partition of a busy topic is read before the next skip", () => {
  const newest = new NewestRecords(1);
  for (const firstOffset of [0, 100]) {
    for (const partition of [0, 1, 2]) {
      assert.deepEqual(newest.addPage(records(partition, firstOffset, 2025, 2025, 2025), false), { skip: false });
    }
    assert.deepEqual(newest.addPage(records(0, firstOffset + 3, 2025), false), { skip: true });
  }
});
