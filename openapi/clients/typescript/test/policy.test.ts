// The decisions of the claim policy. producer/consumer/claim_policy_test.go describes the fields of the shared cases.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClaimPolicy, WriteTimes } from "../src/worker/claim_policy.js";
import { projectFile, upTo } from "./harness.js";

type Numbers = Record<"ms" | "count" | "partitions" | "first" | "held" | "bytes" | "freeCalls" | "maxRecords", number>;
type Step = Numbers & { call: string; prompt: boolean; want?: number | number[] | boolean };
const cases: { name: string; gateway?: boolean; steps: Step[] }[] = JSON.parse(projectFile("producer/consumer/testdata/claim_policy.json"));

/** Returns the partitions and the records that a claim asks for. */
function sendClaim(policy: ClaimPolicy, now: number, freeCalls: number, maxRecords: number): number[] {
  const { maxPartitions, limit } = policy.planClaim(now, freeCalls, maxRecords);
  policy.noteClaimSent();
  return [maxPartitions, limit];
}

/** Returns the decision that a step asks for, or undefined for an event. */
function apply(policy: ClaimPolicy, now: number, step: Step): unknown {
  switch (step.call) {
    case "handle":
      for (const _ of upTo(step.count)) policy.noteHandlerTime(step.ms);
      return undefined;
    case "pages":
      for (const n of upTo(step.count)) policy.notePage(now, n % step.partitions, step.ms);
      return undefined;
    case "write":
      return policy.noteWrite(now, step.ms);
    case "claim":
      return policy.noteClaimed(now, upTo(step.count).map((n) => step.first + n), step.held);
    case "response":
      return policy.noteResponse(step.bytes, step.prompt);
    case "contents":
      return policy.noteContents(step.partitions, step.count, step.bytes);
    case "claimSize":
      return sendClaim(policy, now, step.freeCalls, 500)[0];
    case "claimLimits":
      return sendClaim(policy, now, step.freeCalls, step.maxRecords);
    case "keepsIdle":
      return policy.keepsIdlePartitions(now);
    case "maxBytes":
      return policy.maxBytes(now);
    default:
      throw new Error(`unknown call ${step.call}`);
  }
}

for (const { name, gateway, steps } of cases) {
  test(name, () => {
    const policy = new ClaimPolicy({ maxKeptByProgram: 64, workers: 1, minClaimBytes: 500_000, isSerialOnGateway: gateway });
    let now = 0;
    for (const [i, step] of steps.entries()) {
      if (step.call === "wait") {
        now += step.ms;
        continue;
      }
      const got = apply(policy, now, step);
      assert.deepEqual(got, step.want, `step ${i + 1}: ${step.call} is ${got}, want ${step.want}`);
    }
  });
}

for (const { when, claimed, want, ...parameters } of [
  { when: "a browser has claimed three", claimed: upTo(3), maxKeptByProgram: 2, workers: 1, want: false },
  { when: "a worker exceeds its share of a large topic", claimed: [64, ...upTo(16)], maxKeptByProgram: 64, workers: 4, want: false },
  { when: "a worker exceeds its share of a small topic", claimed: upTo(17), maxKeptByProgram: 64, workers: 4, want: true },
]) {
  test(`idle partitions are ${want ? "kept" : "released"} if ${when}`, () => {
    const policy = new ClaimPolicy(parameters);
    policy.noteClaimed(0, claimed, 1);
    assert.equal(policy.keepsIdlePartitions(0), want);
  });
}

test("an idle worker starts with its share, or with one partition if another of its program has seen a fast write", () => {
  const parameters = { maxKeptByProgram: 64, workers: 2, writeTimes: new WriteTimes() };
  const [delayed, prompt] = [new ClaimPolicy(parameters), new ClaimPolicy(parameters)];
  delayed.noteClaimed(0, [31], 1);
  delayed.noteHandlerTime(0.1);

  delayed.noteWrite(0, 30);
  assert.equal(delayed.partitionsForHandlerSpeed(10_000, 1), 16);

  prompt.noteWrite(0, 2);
  assert.equal(delayed.partitionsForHandlerSpeed(10_000, 1), 1);
});
