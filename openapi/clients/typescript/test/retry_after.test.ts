import assert from "node:assert/strict";
import { test } from "node:test";
import { Server } from "../src/server.js";

test("only the server can ask for a long pause", async () => {
  const quota = { code: "rate-limited", detail: "wait", outcome: "not-applied", retryable: true };
  const pages: [status: number, body: string, pauseMs: number][] = [
    [503, "<p>We will be back soon.</p>", 30_000],
    [200, '{"message":"maintenance"}', 30_000],
    [429, JSON.stringify(quota), 3_600_000],
  ];

  for (const [status, body, pauseMs] of pages) {
    const fetch = async () => new Response(body, { status, headers: { "Retry-After": "3600" } });
    const attempt = await new Server("http://oncelog.test", { fetch }).attempt("GET", "/topics", { expectsField: "items", deadline: 0 });
    assert.equal("retryAfterMs" in attempt && attempt.retryAfterMs, pauseMs, body);
  }
});
