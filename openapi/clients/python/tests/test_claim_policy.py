"""The claim policy's decisions. producer/consumer/claim_policy_test.go describes the fields of the shared cases."""

import json
import unittest

from test_calls import CHECKOUT

from oncelog._worker.claim_policy import ClaimPolicy

NOW = 100


def apply(policy, now, step):
    """Returns the decision that a step asks for, or None for an event."""
    took = step.get("ms", 0) / 1000
    match step["call"]:
        case "handle" | "pages":
            for _ in range(step["count"]):
                policy.note_handler_time(took)
            if step["call"] == "pages":
                policy.note_serial_pages(now, [n % step["partitions"] for n in range(step["count"])])
        case "write":
            policy.note_write(now, took)
        case "claim":
            policy.note_claim(now, range(step["first"], step["first"] + step["count"]), step["held"])
        case "response":
            policy.note_response(step["bytes"], step["prompt"])
        case "contents":
            policy.note_contents(step["partitions"], step["count"], step["bytes"])
        case "claimSize":
            return policy.plan_claim(now, step["freeCalls"], 500)[0]
        case "claimLimits":
            return list(policy.plan_claim(now, step["freeCalls"], step["maxRecords"]))
        case "keepsIdle":
            return policy.keeps_idle_partitions(now)
        case "maxBytes":
            return policy.max_bytes(now)
        case _:
            raise ValueError(f"unknown call in {step}")
    return None


def policy_after_claim(partitions, call_ms=1):
    policy = ClaimPolicy()
    policy.note_claim(NOW, range(partitions), partitions)
    policy.note_handler_time(call_ms / 1000)
    return policy


class ClaimPolicyTest(unittest.TestCase):
    def test_shared_cases(self):
        cases = json.loads((CHECKOUT / "producer/consumer/testdata/claim_policy.json").read_text())
        self.assertTrue(cases)
        for case in cases:
            with self.subTest(case["name"]):
                on_gateway, now_ms = case.get("gateway", False), 0
                policy = ClaimPolicy(min_claim_bytes=500_000, on_gateway=on_gateway)
                for number, step in enumerate(case["steps"], 1):
                    if step["call"] == "wait":
                        now_ms += step["ms"]
                    else:
                        self.assertEqual(apply(policy, now_ms / 1000, step), step.get("want"), f"step {number}: {step}")

    def test_starting_idle(self):
        policy = ClaimPolicy(starts_idle=True)
        policy.note_claim(NOW, [0], held=1)
        policy.note_handler_time(0)
        self.assertEqual(policy.plan_claim(NOW, free_permits=1, max_records=500), (2, 500))

        policy.note_write(NOW, 0.1)
        self.assertEqual(policy.plan_claim(NOW, free_permits=1, max_records=500), (256, 500), "after a slow write")

    def test_assuming_the_end_of_a_partition(self):
        for name, partitions, records, may_be_cut, ends_response, expected in [
            ("few partitions", 64, 1, False, False, False),
            ("response with room left", 65, 500, False, True, True),
            ("small page of a full response", 65, 31, True, False, True),
            ("large page of a full response", 65, 32, True, False, False),
            ("last page of a full response", 65, 1, True, True, False),
        ]:
            with self.subTest(name):
                policy = policy_after_claim(partitions)
                self.assertEqual(policy.assumes_end(NOW, records, may_be_cut, ends_response), expected)

    def test_wait_of_a_read(self):
        for name, partitions, seconds_busy, expected in [
            ("partition that is kept", 64, 0, 5),
            ("call that has just begun", 65, 0, 1),
            ("long call", 65, 3, 3),
            ("very long call", 65, 60, 5),
        ]:
            with self.subTest(name):
                self.assertEqual(policy_after_claim(partitions).read_wait(NOW, NOW - seconds_busy), expected)

    def test_reading_on(self):
        for name, partitions, call_ms, ms_since_first_call, expected in [
            ("few partitions", 64, 1, 0, True),
            ("slow handler, early", 65, 2, 19, False),
            ("slow handler, late", 65, 2, 21, True),
            ("fast handler, early", 65, 1, 249, False),
            ("fast handler, late", 65, 1, 251, True),
        ]:
            with self.subTest(name):
                policy = policy_after_claim(partitions, call_ms)
                self.assertEqual(policy.may_read_next_page(NOW, NOW - ms_since_first_call / 1000), expected)
