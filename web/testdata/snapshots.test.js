import assert from "node:assert/strict";
import { test } from "node:test";
import { stripBlocks } from "../static/status/segments.js";
import { latestOfEachPartition, sortedPage } from "../static/status/snapshots.js";

test("each partition is listed once with its latest snapshot, wherever the API's pages end", async () => {
  const partitions = ["B", "a", "a-b", "b"].flatMap((topic) => [0, 2, 10].map((partition) => ({ topic, partition })));
  const groups = partitions.map((p, i) => Array.from({ length: 1 + i % 4 }, (_, offset) => ({ ...p, offset })));
  const all = groups.flat();
  for (let apiLimit = 1; apiLimit <= all.length; apiLimit++) {
    const read = async (token) => {
      const end = Number(token) + apiLimit;
      return { items: all.slice(Number(token), end), nextPageToken: end < all.length ? String(end) : null };
    };
    for (const limit of [1, 4, 5, 12, 13]) {
      const pages = [];
      for (let cursor = { pageToken: "" }; cursor !== null;) {
        const { items, next } = await latestOfEachPartition(read, cursor, limit);
        pages.push(items);
        cursor = next;
      }
      assert.deepEqual(pages.flat(), groups.map((group) => group.at(-1)));
      assert.equal(pages.length, Math.ceil(partitions.length / limit));
    }
  }
});

test("the pages reach each partition of a store that is too large to sort at once", async () => {
  const names = Array.from({ length: 4321 }, (_, i) => `t${i}`).sort();
  const read = async () => ({ items: names.map((topic) => ({ topic, partition: 0 })), nextPageToken: null });

  const listed = [];
  for (let cursor = { start: { pageToken: "" }, skip: 0 }; cursor !== null;) {
    const { items, next } = await sortedPage(read, cursor);
    listed.push(...items.map((s) => s.topic));
    cursor = next;
  }
  assert.deepEqual(listed.slice(0, 3), ["t0", "t1", "t2"]);
  assert.deepEqual(listed.toSorted(), names);
});

const segments = (n) => Array.from({ length: n }, (_, i) => ({ baseOffset: 100 + 10 * i, nextOffset: 110 + 10 * i, bytes: 7 }));

test("a snapshot is marked on the segment that has its offset", () => {
  const blocks = stripBlocks(segments(3), [100, 110, 115, 130].map((offset) => ({ offset })));
  assert.deepEqual(blocks.map((b) => b.snapshots.map((s) => s.offset)), [[100], [110, 115], [130]]);
  assert.deepEqual(stripBlocks([], []), []);
});

test("many segments share a block", () => {
  const blocks = stripBlocks(segments(1001), []);
  assert.ok(blocks.length <= 40);
  assert.deepEqual([blocks[0].first, blocks.at(-1).end, blocks.reduce((sum, b) => sum + b.bytes, 0)], [100, 10_110, 7007]);
});
