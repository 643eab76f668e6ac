import assert from "node:assert/strict";
import { test } from "node:test";
import { splitName } from "../static/status/names.js";

test("a name is cut only between its words", () => {
  assert.deepEqual(splitName("shop.order_events-v2/10"), ["shop.", "order_", "events-", "v2", "/10"]);
  assert.deepEqual(splitName("__a..b_"), ["__a..", "b_"]);
  assert.deepEqual(splitName("orders"), ["orders"]);
});
