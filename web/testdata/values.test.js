import assert from "node:assert/strict";
import { test } from "node:test";

import { layOut } from "../static/status/values.js";

test("only one valid JSON value is indented", () => {
  const others = ["", " ", "52.52 13.40", "007", "1,2", "true false", '"a" "b"', '"a":1', "[1 2]", "[1,]", '{"a"}', "{}\n{}", "[1,\u00a02]", "\ufeff{}", '["\\x"]'];
  for (const text of others) {
    assert.equal(layOut(text), null, text);
  }
});

test("only the white space between tokens changes", () => {
  assert.equal(layOut(' {"a" :[12345678901234567890,1.0,"\\u0041  b"],"a":{}}\n'),
    ' {\n  "a": [\n    12345678901234567890,\n    1.0,\n    "\\u0041  b"\n  ],\n  "a": {}\n}\n');
  assert.equal(layOut(" 42 "), " 42 ");
});
