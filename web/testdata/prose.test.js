import assert from "node:assert/strict";
import { test } from "node:test";
import { commandLine, localTimes, splitAdvice, withURL } from "../static/status/prose.js";

process.env.TZ = "Asia/Kolkata";
const utc = "2026-01-02T03:04:05.678Z";
const local = "2026-01-02 08:34:05";

test("times become local", () => {
  assert.equal(localTimes(`From ${utc} to ${utc}.`), `From ${local} to ${local}.`);
  assert.equal(localTimes("At 2026-13-45T03:04:05Z."), "At 2026-13-45T03:04:05Z.");
});

test("a quoted text keeps its time", () => {
  for (const id of [`"order-${utc}"`, `"${utc}"`, `"a\\"b ${utc}"`, `"${utc}\\\\"`]) {
    assert.equal(localTimes(`At ${utc}, the id ${id} and ${id} came at ${utc}.`), `At ${local}, the id ${id} and ${id} came at ${local}.`);
  }
});

test("commands and flags are code", () => {
  assert.deepEqual(splitAdvice("Run oncelog push resend pay.ments shop --all, or raise --stuck-after.", { topic: "pay.ments", consumer: "shop" }),
    ["Run ", "oncelog push resend pay.ments shop --all", ", or raise ", "--stuck-after", "."]);
  assert.deepEqual(splitAdvice("Add --concurrency 16, or run oncelog consumers seek t c --partition 0 --to 8.", { topic: "t", consumer: "c" }),
    ["Add ", "--concurrency 16", ", or run ", "oncelog consumers seek t c --partition 0 --to 8", "."]);
  assert.deepEqual(splitAdvice("Run oncelog push update t c --rate 30/m, or oncelog consumers update t c --scheduled.", { topic: "t", consumer: "c" }),
    ["Run ", "oncelog push update t c --rate 30/m", ", or ", "oncelog consumers update t c --scheduled", "."]);
});

test("the command that retries dead letters includes its target", () => {
  for (const [topic, command] of [["t", "oncelog dead-letters retry t c --to t --all"], ["-t", "oncelog dead-letters retry --to=-t --all -- -t c"]]) {
    assert.deepEqual(splitAdvice(`Run ${command}.`, { topic, consumer: "c" }), ["Run ", command, "."]);
  }
});

test("the command that ends a gap includes its partition", () => {
  for (const command of ["oncelog producers expire 7 --topic t --partition 0", "oncelog producers expire 7 --topic=-t --partition 0"]) {
    assert.deepEqual(splitAdvice(`Run ${command} to end this finding.`, { topic: "t" }), ["Run ", command, " to end this finding."]);
  }
});

test("the command that creates a retry topic includes its name", () => {
  for (const command of ["oncelog topic create t-c-retry", "oncelog topic create -- -t-c-retry"]) {
    assert.deepEqual(splitAdvice(`Run ${command} first.`, { topic: "t", consumer: "c" }), ["Run ", command, " first."]);
  }
  assert.deepEqual(splitAdvice("Use oncelog topic create to make one.", {}), ["Use ", "oncelog topic create", " to make one."]);
});

test("a command is whole if a name begins with a hyphen", () => {
  assert.equal(commandLine("push resend", "--all", "t", "-c"), "oncelog push resend --all -- t -c");
  for (const [topic, consumer] of [["t", "c"], ["t", "-night"], ["--all", "c"], ["--", "--"]]) {
    for (const line of [
      commandLine("push resume", "", topic, consumer), commandLine("source show", "", topic),
      commandLine("consumers seek", "--partition 0 --to 8", topic, consumer),
    ]) {
      assert.deepEqual(splitAdvice(`Run ${line} now.`, { topic, consumer }), ["Run ", line, " now."]);
    }
  }
});

test("a stranger's text is never code", () => {
  const quotedDetail = `oncelog token list ${utc}`;
  assert.deepEqual(splitAdvice(`The key "oncelog token list" waits. Use --key. It got: ${quotedDetail}`, { quotedDetail }),
    ['The key "oncelog token list" waits. Use ', "--key", `. It got: ${quotedDetail}`]);
});

test("a command gets the server's URL, unless that is the default", () => {
  for (const [line, url, want] of [
    ["oncelog push show t c", "http://127.0.0.1:8080", "oncelog push show t c"],
    ["oncelog push show t c", "http://localhost:8080", "oncelog push show t c"],
    ["oncelog push show t c", "http://localhost:8080/log", "oncelog push show t c --url http://localhost:8080/log"],
    ["oncelog push resend --all -- -- -c", "https://log.example", "oncelog push resend --all --url https://log.example -- -- -c"],
    ["oncelog source show t", "http://[::1]:9/$&'", "oncelog source show t --url 'http://[::1]:9/$&'\\'''"],
    ["oncelog token list", "https://log.example", "oncelog token list"],
  ]) {
    assert.equal(withURL(line, url), want);
  }
});
