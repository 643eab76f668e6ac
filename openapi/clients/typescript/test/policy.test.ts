// The decisions of the claim policy. Times are in milliseconds.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClaimPolicy } from "../src/policy.js";
import { upTo } from "./harness.js";

type Event = (policy: ClaimPolicy) => void;

const write = (ms: number, at = 0): Event => (policy) => policy.noteWrite(at, ms);
const claimed = (partitions: number[], { at = 0, held = 1 } = {}): Event => (policy) => policy.noteClaimed(at, partitions, held);
const concurrentCall = (ms: number): Event => (policy) => policy.noteConcurrentCall(ms);
const slowCall: Event = (policy) => policy.noteSlowCall();
const claimSent: Event = (policy) => policy.noteClaimSent();
const largeTopic = claimed([64]);

/** Pages that took `ms` each, of which the last ends at the time 0. */
const pages = (count: number, ms: number, { partitions = 3, gapMs = 1 } = {}): Event => (policy) => {
  for (const n of upTo(count)) policy.notePage((n + 1 - count) * gapMs, n % partitions, ms);
};

interface Row<T> {
  when: string;
  events: Event[];
  want: T;
  now?: number;
  freePlaces?: number;
  maxKept?: number;
  workers?: number;
}

const partitionsToClaim: Row<number>[] = [
  { when: "nothing was handled yet", events: [largeTopic], freePlaces: 16, want: 1 },
  { when: "the handler is fast", events: [write(1), pages(1, 1)], want: 20 },
  { when: "the handler takes no time", events: [write(1), pages(1, 0)], want: 256 },
  { when: "the handler is slow, with 64 partitions", events: [claimed(upTo(64)), pages(1, 2)], freePlaces: 16, want: 1 },
  { when: "the handler is slow, with more partitions", events: [largeTopic, write(1), pages(1, 5)], want: 4 },
  { when: "a page takes longer than a write", events: [largeTopic, write(50), pages(1, 200)], want: 1 },
  { when: "the handler has turned slow", events: [pages(50, 0), pages(7, 10)], want: 1 },
  { when: "the handler has turned fast", events: [write(1), pages(50, 10), pages(32, 1)], want: 20 },
  { when: "writes are slow", events: [write(50), pages(1, 1)], want: 50 },
  { when: "writes are very slow", events: [write(900), pages(1, 1)], want: 125 },
  { when: "there was no write", events: [pages(1, 1)], want: 125 },
  { when: "one of the writes was fast", events: [write(90), write(30), write(80), pages(1, 1)], want: 30 },
  { when: "the fastest write is a minute old", events: [write(30), write(80, 1), pages(1, 1)], now: 60_000, want: 80 },
  { when: "all writes are a minute old", events: [write(30), pages(1, 1)], now: 60_000, want: 125 },
  { when: "several places are free", events: [largeTopic, write(1), concurrentCall(40)], freePlaces: 16, want: 8 },
  { when: "no place is free", events: [concurrentCall(0)], freePlaces: 0, want: 1 },
  { when: "a call was slow", events: [pages(1, 0), slowCall], want: 1 },
  { when: "a concurrent call was slow", events: [largeTopic, concurrentCall(250), concurrentCall(0)], freePlaces: 16, want: 1 },
  { when: "a claim has followed the slow call", events: [pages(1, 0), slowCall, claimSent], want: 256 },
];

const keepsIdle: Row<boolean>[] = [
  { when: "64 partitions were claimed twice", events: [claimed(upTo(64)), claimed(upTo(64))], want: true },
  { when: "65 partitions were claimed", events: [claimed(upTo(64)), claimed([64])], now: 4_999, want: false },
  { when: "65 partitions were claimed five seconds ago", events: [claimed(upTo(65))], now: 5_000, want: true },
  { when: "65 partitions were claimed slowly", events: [claimed(upTo(64), { at: -5_000 }), claimed([64])], want: true },
  { when: "65 partitions are held", events: [claimed([64], { held: 65 })], want: false },
  { when: "a browser has claimed three", events: [claimed(upTo(3))], maxKept: 2, want: false },
  { when: "a worker exceeds its share of a large topic", events: [largeTopic, claimed(upTo(16))], workers: 4, want: false },
  { when: "a worker exceeds its share of a small topic", events: [claimed(upTo(17))], workers: 4, want: true },
  { when: "traffic is heavy", events: [write(19), pages(100, 1)], now: 4_999, want: false },
  { when: "traffic was heavy five seconds ago", events: [write(19), pages(100, 1)], now: 5_000, want: true },
  { when: "99 pages have come", events: [write(1), pages(99, 1)], want: true },
  { when: "traffic is light", events: [write(1), pages(300, 1, { gapMs: 11 })], want: true },
  { when: "traffic is heavy in two partitions", events: [write(1), pages(100, 1, { partitions: 2 })], want: true },
  { when: "traffic is heavy for a slow handler", events: [write(1), pages(100, 2)], want: true },
  { when: "traffic is heavy, and writes are slow", events: [write(20), pages(100, 1)], want: true },
  { when: "traffic is heavy, and there was no write", events: [pages(100, 1)], want: true },
  { when: "traffic is heavy for a concurrent worker", events: [write(1), claimed(upTo(8)), ...upTo(200).map(() => concurrentCall(0))], want: true },
];

function policyAfter({ events, maxKept = 64, workers = 1 }: Row<unknown>): ClaimPolicy {
  const policy = new ClaimPolicy(maxKept, workers);
  for (const event of events) event(policy);
  return policy;
}

for (const row of partitionsToClaim) {
  test(`a claim asks for ${row.want} if ${row.when}`, () => {
    assert.equal(policyAfter(row).partitionsToClaim(row.now ?? 0, row.freePlaces ?? 1), row.want);
  });
}

for (const row of keepsIdle) {
  test(`idle partitions are ${row.want ? "kept" : "released"} if ${row.when}`, () => {
    assert.equal(policyAfter(row).keepsIdlePartitions(row.now ?? 0), row.want);
  });
}

test("claims grow after full and prompt responses, while they bring all records and writes are slow", () => {
  const policy = new ClaimPolicy(64, 1);
  const mebibytesAfter = (chars: number, wasPrompt = true) => {
    policy.noteResponse(0, chars, wasPrompt);
    return policy.maxBytes >> 20;
  };
  const full = 4 << 20;
  assert.equal(mebibytesAfter(full), 1, "with few partitions");

  policy.noteClaimed(0, [64], 65);
  assert.deepEqual([1_000, full, full, full].map((chars) => mebibytesAfter(chars)), [1, 2, 4, 4]);
  assert.equal(mebibytesAfter(full, false), 1, "after a late response");

  policy.noteWrite(0, 1);
  assert.equal(mebibytesAfter(full), 1, "with fast writes");
});
