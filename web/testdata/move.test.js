import assert from "node:assert/strict";
import { test } from "node:test";
import { keepsPromise } from "../static/status/move.js";

const skips = (skipped) => ({ skipped, repeated: 0 });
const repeats = (repeated) => ({ skipped: 0, repeated });

test("the first question promises exact numbers", () => {
  assert.equal(keepsPromise(repeats(100), repeats(100), false), true);
  assert.equal(keepsPromise(repeats(100), repeats(178), false), false);
  assert.equal(keepsPromise(skips(5), skips(4), false), false);
});

test("a consumer that keeps working can be moved at the second question, but only within its bounds", () => {
  assert.equal(keepsPromise(repeats(178), repeats(190), true), true);
  assert.equal(keepsPromise(skips(5), skips(4), true), true);
  for (const [promised, actual] of [[repeats(178), skips(1)], [skips(5), skips(6)], [skips(5), repeats(1)], [skips(0), repeats(1)]]) {
    assert.equal(keepsPromise(promised, actual, true), false);
  }
});
