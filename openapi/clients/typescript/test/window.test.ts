// The cases that the windows of all languages pass.
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatRanges, parseRanges } from "../src/worker/ranges.js";
import { Window } from "../src/worker/window.js";
import { projectFile } from "./harness.js";

type Step = { call: string; offset?: number; awaited?: number; key?: string; accepted?: boolean; mayRetry?: boolean; times?: number; want?: unknown };
const cases: { name: string; first: number; done: string; maxRanges?: number; steps: Step[] }[] = JSON.parse(projectFile("store/window/testdata/cases.json"));

const calls: Record<string, (window: Window, offset: number, step: Step) => unknown> = {
  add: (window, offset, { key }) => window.add(offset, key),
  pass: (window, offset) => window.pass(offset),
  fail: (window, offset) => window.fail(offset),
  wake: (window, offset) => window.wake(offset),
  finish: (window, offset, { accepted = false }) => window.finish(offset, accepted),
  closeBreaker: (window) => window.closeBreaker(),
  postpone: (window, offset) => window.postpone(offset),
  giveUp: (window, offset) => window.giveUp(offset),
  shouldGiveUpEarly: (window, offset, { awaited = 0 }) => window.shouldGiveUpEarly(offset, awaited),
  dependsOnAwaitedOffset: (window, offset) => window.dependsOnAwaitedOffset(offset),
  canTake: (window, _, { mayRetry = false }) => window.canTake(mayRetry),
  take(window, _, { mayRetry = false }) {
    const taken = window.take(mayRetry);
    return taken ? [taken.offset, taken.failures > 0] : null;
  },
  start: (window) => window.take(true)?.offset ?? null,
  progress: (window) => [window.progress().nextOffset, formatRanges(window.progress().done)],
  hasRecentFailure: (window) => window.hasRecentFailure,
  len: (window) => window.length,
  runs: (window) => window.runs,
  isBreakerOpen: (window) => window.isBreakerOpen,
  next: (window) => window.next,
  room: (window) => window.room,
};

for (const { name, first, done, maxRanges = 501, steps } of cases) {
  test(name, () => {
    const window = new Window(first, parseRanges(done), maxRanges);
    for (const [n, step] of steps.entries()) {
      const call = calls[step.call];
      assert.ok(call, `there is no call ${step.call}`);
      for (let i = 0; i < (step.times ?? 1); i++) {
        const got: unknown = call(window, (step.offset ?? 0) + i, step);
        if ("want" in step) assert.deepEqual(got, step.want, `step ${n}, ${JSON.stringify(step)}, returns ${got}`);
      }
    }
  });
}

test("offsets that were done before retention deleted them are not counted", () => {
  const window = new Window(2, parseRanges("3-5,8-20"), 500);
  assert.deepEqual([window.skip(10), window.next, window.skip(10)], [3, 21, 0]);
});
