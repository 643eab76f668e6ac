// An import with `appendEach` can be repeated for as long as its records exist.
import assert from "node:assert/strict";
import { test } from "node:test";
import { harness } from "./harness.js";

const { server, client, topic } = harness();
const dayMs = 86_400_000;

test("the idempotency keys of appendEach last as long as the topic's retention", async () => {
  const name = await topic("imported", [], { retentionMs: 100 * dayMs });

  await client().appendEach(name, [{ id: "a" }], { idempotencyKeyFrom: "/id" });

  const { keyExpiresAt } = await (await fetch(`${server.url}/topics/${name}/keys/a`)).json();
  assert.ok(Date.parse(keyExpiresAt) > Date.now() + 99 * dayMs, keyExpiresAt);
});
