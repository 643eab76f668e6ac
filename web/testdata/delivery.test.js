import assert from "node:assert/strict";
import { test } from "node:test";
import { outlook, summary } from "../static/status/delivery.js";

const says = (consumer, findings = []) => Object.values(outlook({ state: "active", lag: 4200, ...consumer }, findings)).join(": ");

test("the outlook follows the lag", () => {
  assert.equal(says({ lagPerSecond: 12 }), "falling behind: The lag is growing by 12 per second.");
  assert.equal(says({ lagPerSecond: 0.1 }), "falling behind: The lag is growing by 6 per minute.");
  assert.match(says({ lagPerSecond: 0 }), /^not catching up/);
  assert.match(says({}), /Measuring/);
});

test("only the server gives an estimate", () => {
  assert.equal(says({ lagPerSecond: -5, doneInMs: 840_000 }), "catching up: Done in about 14 min.");
  assert.equal(says({ lagPerSecond: -12 }), "running: The lag is falling by 12 per second, but the longest wait is not.");
});

test("the outlook names what holds a consumer up", () => {
  const falling = { push: true, lagPerSecond: -5, doneInMs: 840_000 };
  assert.equal(says(falling, [{ code: "push-blocked" }]), "blocked: One record is holding up later ones.");
  assert.equal(says(falling, [{ code: "push-blocked", cause: "target-fails" }]), "target failing: No records are being delivered.");
  assert.equal(says(falling, [{ code: "push-behind", cause: "key-busy" }]), "busy key: Done in about 14 min.");
  assert.match(says({ ...falling, state: "paused" }), /^paused/);
  assert.match(says({ state: "unattended" }), /^no worker/);
  assert.match(says({ state: "unattended", scheduled: true }), /^scheduled/);
});

test("a server that could not look never says that all is delivered", () => {
  assert.equal(summary({ consumers: 3, behind: 0, complete: true }), "All 3 consumers are up to date.");
  assert.equal(summary({ consumers: 3, behind: 0, complete: false }), "The server could not check all consumers.");
  assert.match(summary({ consumers: 3, behind: 2, complete: false }), /^2 of 3 consumers are behind\. The server could not/);
});
