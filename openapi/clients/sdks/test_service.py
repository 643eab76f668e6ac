"""Runs the Java service of docs/sdks.md, and checks that it stores its event once.

The script "run" starts this test in the folder where it has compiled the service. It sets SERVICE_COMMAND to the
page's command, and puts the folder of faults.py on the module path.
"""

import json
import os
import shlex
import subprocess
import unittest
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer

from faults import Server

EVENT = {"id": "müller-17", "customer": "müller", "units": 3}


class ServiceTest(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Server()
        self.addCleanup(self.server.close)

    def request(self, method: str, path: str) -> bytes:
        with urllib.request.urlopen(urllib.request.Request(self.server.url + path, method=method)) as response:
            return bytes(response.read())

    def start(self) -> subprocess.Popen[str]:
        command = shlex.split(os.environ["SERVICE_COMMAND"].replace("http://localhost:8080", self.server.url))
        service = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.enterContext(service)
        self.addCleanup(service.kill)
        return service

    def test_stores_the_event_once_after_an_outage(self) -> None:
        self.request("PUT", "/topics/usage")
        self.server.kill()
        first = self.start()
        self.assertTrue(any("retrying" in line for line in first.stderr or []), "the service ended without a retry")

        self.server.start()

        self.assertEqual(first.communicate(timeout=300)[0], "offset 0, duplicate false\n")
        self.assertEqual(self.start().communicate(timeout=300)[0], "offset 0, duplicate true\n")
        stored = [json.loads(line) for line in self.request("GET", "/topics/usage/export.ndjson").splitlines()]
        self.assertEqual([(record["key"], record["value"]) for record in stored], [("müller", EVENT)])
        self.assertEqual(json.loads(self.request("GET", "/topics/usage/keys/m%C3%BCller-17"))["partition"], 0)

    def test_retries_soon_after_a_page_that_asks_for_an_hour(self) -> None:
        class MaintenancePage(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response_only(503)
                self.send_header("Retry-After", "3600")
                self.end_headers()

        self.request("PUT", "/topics/usage")
        self.server.kill()
        with HTTPServer(("127.0.0.1", int(self.server.listen.rpartition(":")[2])), MaintenancePage) as page:
            service = self.start()
            page.timeout = 300
            page.handle_request()

        self.server.start()

        self.assertEqual(service.communicate(timeout=120)[0], "offset 0, duplicate false\n")

    def test_stops_at_a_final_error(self) -> None:
        service = self.start()

        _, log = service.communicate(timeout=300)

        self.assertEqual(service.returncode, 1)
        self.assertIn("unknown-topic", log)
        self.assertNotIn("retrying", log)


if __name__ == "__main__":
    unittest.main()
