"""The cases that the windows of all languages pass."""

import json
import unittest

from test_calls import CHECKOUT

from oncelog._worker.ranges import parse_ranges, ranges_text
from oncelog._worker.window import Window

CALLS = {
    "add": lambda window, step, offset: window.add(offset, step.get("key")),
    "pass": lambda window, step, offset: window.pass_to(offset),
    "fail": lambda window, step, offset: window.fail(offset),
    "wake": lambda window, step, offset: window.wake(offset),
    "finish": lambda window, step, offset: window.finish(offset, step["accepted"]),
    "postpone": lambda window, step, offset: window.postpone(offset),
    "giveUp": lambda window, step, offset: window.give_up(offset),
    "shouldGiveUpEarly": lambda window, step, offset: window.should_give_up_early(offset, step.get("awaited", 0)),
    "dependsOnAwaitedOffset": lambda window, step, offset: window.depends_on_awaited_offset(offset),
    "take": lambda window, step, _: (taken := window.take(step.get("mayRetry", False))) and list(taken),
    "canTake": lambda window, step, _: window.can_take(step.get("mayRetry", False)),
    "progress": lambda window, *_: [window.progress().position, ranges_text(window.progress().done)],
    "hasRecentFailure": lambda window, *_: window.has_recent_failure(),
    "len": lambda window, *_: len(window),
    "runs": lambda window, *_: window.runs(),
    "next": lambda window, *_: window.next,
    "start": lambda window, *_: (taken := window.take(True)) and taken[0],
    "room": lambda window, *_: window.room(),
    "isBreakerOpen": lambda window, *_: window.is_breaker_open(),
    "closeBreaker": lambda window, *_: window.close_breaker(),
}


class WindowTest(unittest.TestCase):
    def test_shared_cases(self):
        cases = json.loads((CHECKOUT / "store/window/testdata/cases.json").read_text())
        self.assertTrue(cases)
        for case in cases:
            with self.subTest(case["name"]):
                window = Window(case["first"], parse_ranges(case["done"]), case.get("maxRanges", 501))
                for step in case["steps"]:
                    for n in range(step.get("times", 1)):
                        got = CALLS[step["call"]](window, step, step.get("offset", 0) + n)
                        self.assertEqual(got, step.get("want", got), step)
