"""Runs the Java producer of docs/sdks.md through faults, and checks that it stores each line once and in order.

The script "run" starts this test in the folder where it has compiled the producer. It sets IMPORTER_COMMAND to the
page's command, and puts the folder of faults.py on the module path.
"""

import json
import os
import shlex
import subprocess
import unittest
import urllib.request
from pathlib import Path

from faults import Line, Server

LINES = [f"order {n} for Zoë" for n in range(1050)]


class ImporterTest(unittest.TestCase):
    def setUp(self):
        self.server = Server(scopes=("admin", "produce"))
        self.addCleanup(self.server.close)
        self.request("PUT", "/topics/orders")
        self.write_input(LINES)

    def write_input(self, lines):
        Path("orders.txt").write_text("".join(line + "\n" for line in lines), encoding="utf-8")

    def request(self, method, path):
        headers = {"Authorization": "Bearer " + self.server.tokens["admin"]}
        with urllib.request.urlopen(urllib.request.Request(self.server.url + path, None, headers, method=method)) as r:
            return r.read()

    def stored(self):
        lines = self.request("GET", "/topics/orders/export.ndjson").splitlines()
        return [json.loads(line)["valueText"] for line in lines]

    def proxy(self, *fates):
        line = Line(self.server, *fates)
        self.addCleanup(line.server_close)
        return line.url

    def start(self, url):
        command = shlex.split(os.environ["IMPORTER_COMMAND"].replace("http://localhost:8080", url))
        environment = os.environ | {"ONCELOG_TOKEN": self.server.tokens["produce"]}
        importer = subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True)
        self.enterContext(importer)
        self.addCleanup(importer.kill)
        return importer

    def finish(self, importer, status=0):
        _, log = importer.communicate(timeout=300)
        self.assertEqual(importer.returncode, status, log)
        return log

    def await_retry(self, importer):
        self.assertTrue(any("retrying" in line for line in importer.stderr), "the importer ended without a retry")

    def test_lost_responses_and_killed_server(self):
        fates = ["lost answer", "pass", "server killed", "pass", "half an answer", "503 after", "pass"]
        fates += ["reset", "503 before", "pass"]
        self.assertIn("retrying", self.finish(self.start(self.proxy(*fates))))
        self.assertEqual(self.stored(), LINES)
        self.assertGreater(json.loads(self.request("GET", "/producers/importer"))["pid"], 0, "the id is not random")

    def test_waits_for_a_server_that_is_down(self):
        self.server.kill()
        importer = self.start(self.server.url)
        self.await_retry(importer)
        self.server.start()
        self.finish(importer)
        self.assertEqual(self.stored(), LINES)

    def test_resumes_after_its_own_crash(self):
        importer = self.start(self.proxy("pass", "pass", *["lost answer"] * 1000))
        self.await_retry(importer)
        importer.kill()
        self.assertEqual(self.stored(), LINES[:300])  # with the batch whose response was lost
        self.finish(self.start(self.server.url))
        self.assertEqual(self.stored(), LINES)

        self.write_input(LINES[:10])
        self.assertIn("shorter", self.finish(self.start(self.server.url), status=1))

    def test_leaves_an_unfinished_line_for_the_next_run(self):
        Path("orders.txt").write_bytes("\n".join(LINES[:3]).encode()[:-1])  # ends within a character
        self.assertIn("no line break", self.finish(self.start(self.server.url), status=1))
        self.assertEqual(self.stored(), LINES[:2])

        self.write_input(LINES)
        self.finish(self.start(self.server.url))
        self.assertEqual(self.stored(), LINES)

    def test_stops_at_a_final_error(self):
        self.write_input(["x" * 2_000_000])
        self.assertIn("too-large", self.finish(self.start(self.server.url), status=1))
        self.assertEqual(self.stored(), [])


if __name__ == "__main__":
    unittest.main()
