"""The receiver of docs/pushes.md, as it is printed there, behind real pushes."""

import json
import os
import re
import shlex
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from contextlib import closing
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "openapi" / "clients" / "python" / "tests"))

from faults import Server  # noqa: E402
from ports import reserved_port  # noqa: E402

SECRET = "whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUsIDMyIGJ5dGVzISE="
BODIES = [
    (b'{"paid":1e999}', "application/json"),
    (b"paid", "text/plain"),
    (b"command=%2Fship&text=17", "application/x-www-form-urlencoded"),
    (b"\xff\xfe\x00\x80", "application/octet-stream"),
    (b"", "text/plain"),
]


def call(server, method, path, body=None, headers=None):
    body = json.dumps(body).encode() if isinstance(body, dict) else body
    headers = {"Content-Type": "application/json", **(headers or {})}
    request = urllib.request.Request(server.url + path, body, headers, method=method)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def printed(language, after="# Pushes"):
    """Returns the first block of code in a language that follows a heading of the guide."""
    guide = (ROOT / "docs" / "pushes.md").read_text()
    return re.search(rf"^```{language}\n(.*?)^```", guide[guide.index(after) :], re.S | re.M)[1]


class Receiver(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "app.py").write_text(printed("python"))
        self.port = self.enterContext(reserved_port())
        self.start()

    def start(self):
        command = [sys.executable, "-m", "flask", "run", "--port", str(self.port)]
        self.flask = subprocess.Popen(command, cwd=self.folder, env=os.environ | {"PUSH_SECRET": SECRET})
        self.addCleanup(self.flask.wait)
        self.addCleanup(self.flask.kill)

    def serve(self, consumer, **settings):
        server = Server("--push-allow", "127.0.0.1/32")
        self.addCleanup(server.close)
        call(server, "PUT", "/topics/payments")
        push = {"url": f"http://127.0.0.1:{self.port}/events", "secrets": [SECRET], "maxDelayMs": 1000}
        call(server, "PUT", f"/topics/payments/consumers/{consumer}/push", push | settings)
        return server

    def handled(self, server, consumer):
        """Waits until the push has delivered everything, and returns the bodies that the receiver has handled."""
        deadline = time.monotonic() + 60
        while call(server, "GET", f"/topics/payments/consumers/{consumer}")["lag"]:
            self.assertLess(time.monotonic(), deadline, "the push is blocked")
            time.sleep(0.05)
        with closing(sqlite3.connect(self.folder / "shop.db")) as db:
            return [body for (body,) in db.execute("select body from events order by rowid")]

    def test_any_body_once_through_kills(self):
        server, sent = self.serve("shop"), []
        for _ in range(2):
            for body, media_type in BODIES:
                call(server, "POST", "/topics/payments/records", body, {"Content-Type": media_type})
                sent.append(body)
            self.assertEqual(self.handled(server, "shop"), sent)
            self.flask.kill()
            self.flask.wait()
            server.kill()
            server.start()
            self.start()
        seek = ["consumers", "seek", "payments", "shop", "--to", "earliest", "--url", server.url]
        subprocess.run([os.environ["ONCELOG_BINARY"], *seek], check=True)
        self.assertEqual(self.handled(server, "shop"), sent)

    def test_replay_after_a_bad_release(self):
        server = self.serve("shop", concurrency=4)
        handled_at = {b"before": "08:59:59", b"noted": "10:00:00", b"not noted": "10:01:00", b"after": "11:30:01"}
        with closing(sqlite3.connect(self.folder / "shop.db", isolation_level=None)) as db:
            for body, at in handled_at.items():
                call(server, "POST", "/topics/payments/records", body, {"Content-Type": "text/plain"})
                self.handled(server, "shop")
                newest = "where rowid = (select max(rowid) from seen)"
                db.execute(f"update seen set at = replace(at, datetime(at), ?) {newest}", [f"2026-01-02 {at}"])
            # The bad release has accepted two events without doing their work, and has noted the id of one.
            db.execute("delete from events where body in (?, ?)", [b"noted", b"not noted"])
            db.execute("delete from seen where at = '2026-01-02 10:01:00'")

            def replay():
                _, *seek = shlex.split(printed("sh", "## Replay"))
                subprocess.run([os.environ["ONCELOG_BINARY"], *seek, "--url", server.url], check=True)
                server.kill()
                server.start()
                return self.handled(server, "shop")

            self.assertEqual(replay(), [b"before", b"after", b"not noted"])
            db.execute(printed("sql", "## Replay"))
            self.assertEqual(replay(), [b"before", b"after", b"not noted", b"noted"])

    def test_two_servers_with_different_consumers(self):
        sent = []
        for consumer in "shop-eu", "shop-us":
            server = self.serve(consumer)
            source = {"preset": "token", "header": "X-Token", "secrets": [SECRET], "idempotencyKeyFrom": "body:/id"}
            call(server, "PUT", "/topics/payments/source", source)
            sent.append(json.dumps({"id": 1001, "for": consumer}).encode())
            call(server, "POST", "/hooks/payments", sent[-1], {"X-Token": SECRET})
            self.assertEqual(self.handled(server, consumer), sent)


if __name__ == "__main__":
    unittest.main()
