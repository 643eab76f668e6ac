// The text of a reader's cursor.
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatCursor, type Position, parseCursor } from "../src/cursor.js";
import { projectFile, seeded, upTo } from "./harness.js";

test("cursors pass the cases that are shared with Python", () => {
  type Cases = { valid: { text: string; bookmarks: [number, number, string][] }[]; malformed: string[] };
  const { valid, malformed }: Cases = JSON.parse(projectFile("openapi/clients/tests/cursors.json"));
  for (const { text, bookmarks } of valid) {
    const position = { start: "S", bookmarks: new Map(bookmarks.map(([partition, offset, pageEnd]) => [partition, { offset, pageEnd }])) };
    assert.deepEqual([parseCursor(text), formatCursor(position)], [position, text]);
  }
  for (const text of malformed) assert.throws(() => parseCursor(text), /malformed/, text);
});

test("random text is refused as a cursor, or survives a round trip", () => {
  const [random, pieces, positions] = [seeded(1), ["~0.6", "~1.2", "~2.3", "~~E", "~~F", "~", ".", "7"], [] as Position[]];
  for (const n of upTo(3000)) {
    try {
      positions.push(parseCursor(`S${upTo(n % 7).map(() => pieces[Math.floor(random() * pieces.length)]).join("")}`));
    } catch (error) {
      assert.match(String(error), /malformed/);
    }
  }
  assert.ok(positions.length > 500);
  for (const position of positions) assert.deepEqual(parseCursor(formatCursor(position)), position);
});
