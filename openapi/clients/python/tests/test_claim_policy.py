"""The claim policy's decisions. Each row lists what has happened to a worker, and what it does at the time NOW."""

import unittest

from oncelog._claim_policy import ClaimPolicy

NOW = 100


def calls(ms, times=32):
    return [("note_calls", ms / 1000)] * times


def write(ms, ago=0):
    return [("note_write", NOW - ago, ms / 1000)]


def claim(partitions, ago=0, held=1):
    return [("note_claim", NOW - ago, partitions, held)]


def pages(count, partitions, ago=0):
    return [("note_serial_pages", NOW - ago, [n % partitions for n in range(count)])]


def policy_after(events, releases_by_generation=True):
    policy = ClaimPolicy(releases_by_generation)
    for method, *arguments in events:
        getattr(policy, method)(*arguments)
    return policy


FAST = calls(1) + write(1, ago=10)


class ClaimPolicyTest(unittest.TestCase):
    def test_claim_size(self):
        for name, events, free_places, expected in [
            ("first claim", [], 32, 1),
            ("fast handler", FAST, 1, 20),
            ("handler too fast to measure", calls(0), 1, 256),
            ("one slower page", FAST + calls(20, times=1), 1, 12),
            ("every fourth page is slow", (calls(100, times=1) + calls(0, times=3)) * 8, 1, 1),
            ("a round of fast pages after slow ones", [*calls(100), ("note_calls", 0, 32)], 1, 256),
            ("slow handler, 64 partitions", calls(2) + claim([63]), 32, 1),
            ("slow handler, 65 partitions", calls(2) + write(1) + claim([64]), 1, 10),
            ("handler slower than a write", calls(30) + write(1) + claim([64]), 1, 1),
            ("slow writes", calls(1) + write(50), 1, 50),
            ("very slow writes", calls(1) + write(900), 1, 125),
            ("no write yet", calls(1), 1, 125),
            ("fastest write", calls(1) + write(90, ago=59) + write(30, ago=58) + write(80), 1, 30),
            ("fastest write is too old", calls(1) + write(30, ago=61) + write(80, ago=9) + write(90), 1, 80),
            ("all writes are too old", calls(1) + write(1, ago=61), 1, 125),
            ("free places", FAST, 4, 80),
            ("many free places", FAST, 32, 256),
            ("no free place", FAST, 0, 1),
            ("after a slow call", calls(250, times=1) + FAST, 4, 1),
            ("second claim after a slow call", calls(250, times=1) + FAST + [("next_claim_size", NOW)], 1, 20),
        ]:
            with self.subTest(name):
                self.assertEqual(policy_after(events).next_claim_size(NOW, free_places), expected)
                self.assertEqual(policy_after(events, False).next_claim_size(NOW, free_places), 1, "on an old server")

    def test_keeping_idle_partitions(self):
        for name, events, expected in [
            ("new worker", [], True),
            ("64 claimed again and again", claim(range(64), held=64) * 2, True),
            ("65 held", claim([0], held=65), False),
            ("65 claimed within five seconds", claim(range(64), ago=8) + claim([64], ago=4), False),
            ("65 claimed within six seconds", claim(range(64), ago=6) + claim([64]), True),
            ("65 claimed long ago", claim(range(65), ago=5), True),
            ("100 pages", FAST + pages(100, 3, ago=4), False),
            ("100 pages long ago", FAST + pages(100, 3, ago=5), True),
            ("99 pages", FAST + pages(99, 3), True),
            ("100 pages in two seconds", FAST + pages(50, 3, ago=2) + pages(50, 3), True),
            ("100 pages of two partitions", FAST + pages(100, 2), True),
            ("100 pages, slow handler", calls(2) + write(1) + pages(100, 3), True),
            ("100 pages, slow writes", calls(1) + write(20) + pages(100, 3), True),
            ("100 pages, no write yet", calls(1) + pages(100, 3), True),
        ]:
            with self.subTest(name):
                self.assertEqual(policy_after(events).keeps_idle_partitions(NOW), expected)
                self.assertTrue(policy_after(events, False).keeps_idle_partitions(NOW), "on an old server")

    def test_assuming_the_end_of_a_partition(self):
        for name, partitions, records, may_be_cut, ends_response, expected in [
            ("few partitions", 64, 1, False, False, False),
            ("response with room left", 65, 500, False, True, True),
            ("small page of a full response", 65, 31, True, False, True),
            ("large page of a full response", 65, 32, True, False, False),
            ("last page of a full response", 65, 1, True, True, False),
        ]:
            with self.subTest(name):
                policy = policy_after(claim(range(partitions)))
                self.assertEqual(policy.assumes_end(NOW, records, may_be_cut, ends_response), expected)

    def test_bytes_of_a_claim(self):
        many, full = claim(range(65)), [("note_response", NOW, 4 << 20, True)]
        for name, events, mebibytes in [
            ("full response", many + full, 2),
            ("many full responses", many + full * 5, 4),
            ("small response", [*many, ("note_response", NOW, 1000, True)], 1),
            ("late response", [*many, *full, ("note_response", NOW, 4 << 20, False)], 1),
            ("fast writes", many + write(1) + full, 1),
            ("few partitions", full, 1),
        ]:
            with self.subTest(name):
                self.assertEqual(policy_after(events).max_bytes, mebibytes << 20)

    def test_reading_on(self):
        for name, partitions, call_ms, ms_since_first_call, expected in [
            ("few partitions", 64, 1, 0, True),
            ("slow handler, early", 65, 2, 19, False),
            ("slow handler, late", 65, 2, 21, True),
            ("fast handler, early", 65, 1, 249, False),
            ("fast handler, late", 65, 1, 251, True),
        ]:
            with self.subTest(name):
                policy = policy_after(calls(call_ms) + claim(range(partitions)))
                self.assertEqual(policy.may_read_on(NOW, NOW - ms_since_first_call / 1000), expected)
