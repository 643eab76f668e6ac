"""The cases that the upload limiters of all languages pass. The Go test beside the cases describes their fields."""

import json
import unittest
from collections import Counter
from typing import Any
from unittest import mock

from test_calls import CHECKOUT

from oncelog._transport.uplink import Uplink, Upload


class UplinkCasesTest(unittest.TestCase):
    def test_shared_cases(self) -> None:
        cases = json.loads((CHECKOUT / "producer/internal/uplink/testdata/cases.json").read_text())
        self.assertTrue(cases)
        for case in cases:
            with self.subTest(case["name"]), mock.patch("oncelog._transport.uplink.time") as clock:
                self.run_steps(case["steps"], clock)

    def run_steps(self, steps: list[dict[str, Any]], clock: mock.Mock) -> None:
        uplink, now = Uplink(timeout=30, patience=0), 0
        uploads: list[Upload] = []
        clock.monotonic = lambda: now
        for step in steps:
            now += step.get("after", 0)
            call = step["call"]
            if call == "canSpare":
                self.assertEqual(uplink.can_spare(step["bytes"]), step["want"], step)
                continue
            if call == "start":
                uploads += [uplink.join(step["path"], step["bytes"]) for _ in range(step["count"])]
            else:
                for upload in [u for u in uploads if u.path == step["path"] and (call == "cancel" or uplink.wait(u))]:
                    uploads.remove(upload)
                    uplink.leave(upload, call == "succeed")
            self.assertEqual(Counter(u.path for u in uploads if uplink.wait(u)), step["inFlight"], step)
