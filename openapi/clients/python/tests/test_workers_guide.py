"""The first example of docs/workers.md, as it is on the page."""

import re
import subprocess
import sys
import unittest

from faults import Server
from test_calls import CHECKOUT

from oncelog import Client

PAGE = CHECKOUT / "docs/workers.md"


class WorkersGuideTest(unittest.TestCase):
    def test_next_run_continues_after_the_committed_records(self):
        server = Server()
        self.addCleanup(server.close)
        with Client(server.url) as log:
            log.create_topic("orders")
            log.send("orders", 17)
            log.send("orders", 18)
            log.close_topic("orders")  # so that the worker stops by itself

        code = re.search(r"```python\n(.*?)```", PAGE.read_text(), re.S)[1]
        command = [sys.executable, "-c", code.replace("http://127.0.0.1:8080", server.url)]
        outputs = [subprocess.check_output(command, text=True, timeout=120) for _ in range(2)]
        self.assertEqual(outputs, ["shipping 17\nshipping 18\n", ""])
