import assert from "node:assert/strict";
import { test } from "node:test";
import { headersText, keyText } from "../static/status/events.js";

test("ordinary keys are shown as they are", () => {
  for (const key of ["anna", "anna lee", "Zoë", '{"id":17}']) {
    assert.equal(keyText({ key }), key);
  }
  assert.equal(keyText({}), "");
});

test("keys that would look like another key are shown as JSON strings", () => {
  for (const [key, want] of [
    ["anna ", '"anna "'], [" anna", '" anna"'], ["anna  lee", '"anna  lee"'], ["anna\r", '"anna\\r"'],
    ["anna\u00a0lee", '"anna\\u00a0lee"'], ["\ufeffanna", '"\\ufeffanna"'], ['"anna "', '"\\"anna \\""'],
  ]) {
    assert.equal(keyText({ key }), want);
  }
  assert.equal(keyText({ keyBase64: btoa("anna ") }), '"anna "');
});

test("an empty key or header is not shown like a missing one", () => {
  assert.equal(keyText({ key: "" }), '""');
  assert.equal(keyText({ keyBase64: "" }), '""');
  assert.notEqual(keyText({ key: '""' }), '""');
  assert.equal(headersText({ headers: [{ name: "a", value: "" }, { name: "", value: "b" }] }), 'a: "" · "": b');
});
