// The cases that the upload limiters of all languages pass. The Go test beside the cases describes their fields.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { Uplink } from "../src/transport/uplink.js";
import { projectFile, stopClock, upTo } from "./harness.js";

type Step = { after?: number; call: string; path: string; bytes: number; count: number; want?: boolean; inFlight?: Record<string, number> };
const cases: { name: string; steps: Step[] }[] = JSON.parse(projectFile("producer/internal/uplink/testdata/cases.json"));

/** `end` is set while the upload is in flight. */
type Upload = { path: string; cancel: AbortController; end?: ((succeeded: boolean) => void) | undefined };

function start(uplink: Uplink, { path, bytes }: Step): Upload {
  const upload: Upload = { path, cancel: new AbortController() };
  const send = async (): Promise<void> => {
    upload.cancel.signal.throwIfAborted();
    const succeeded = await new Promise<boolean>((end) => {
      upload.end = end;
    });
    upload.end = undefined;
    if (!succeeded) throw new Error("failed");
  };
  uplink.carry(path, "x".repeat(bytes), upload.cancel.signal, send).catch(() => {});
  return upload;
}

function apply(uplink: Uplink, uploads: Upload[], step: Step): void {
  const named = uploads.filter(({ path }) => path === step.path);
  if (step.call === "start") uploads.push(...upTo(step.count).map(() => start(uplink, step)));
  else if (step.call === "cancel") for (const { cancel } of named) cancel.abort();
  else for (const { end } of named) end?.(step.call === "succeed");
}

function countInFlight(uploads: Upload[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { path, end } of uploads) if (end) counts[path] = (counts[path] ?? 0) + 1;
  return counts;
}

for (const { name, steps } of cases) {
  test(name, async (t) => {
    const [clock, uplink, uploads] = [stopClock(t), new Uplink(Infinity), [] as Upload[]];
    for (const step of steps) {
      clock.now += 1000 * (step.after ?? 0);
      if (step.call === "canSpare") {
        assert.equal(uplink.canSpare(step.bytes), step.want, JSON.stringify(step));
        continue;
      }
      apply(uplink, uploads, step);
      await settle();
      assert.deepEqual(countInFlight(uploads), step.inFlight, JSON.stringify(step));
    }
  });
}
