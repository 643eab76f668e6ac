"""The outbox and the loaders with tokens, with awkward events, and through the restore of docs/recovery.md."""

import json
import os
import re
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest.mock import patch

import httpx
from guide import Case, blocks, running, shell, until


class OutboxTest(Case):
    def setUp(self):
        super().setUp()
        self.server, self.log = self.serve(scopes=("admin", "produce", "consume"))
        self.log.create_topic("orders", 2)

    def token(self, scope):
        return patch.dict(os.environ, ONCELOG_TOKEN=self.server.tokens[scope])

    def add(self, events, customer="anna"):
        insert = "INSERT INTO outbox (customer, event) VALUES (%s, %s)"
        self.db.cursor().executemany(insert, [(customer, str(event)) for event in events])

    def publish(self, changed_lines="", url=None):
        [program] = blocks("The outbox", "python", url or self.server.url)
        for line in changed_lines.splitlines():
            [old] = re.findall(rf"\b{line.split()[0]} = .*", program)
            program = program.replace(old, line)
        with self.token("produce"), running([sys.executable, "-c", program]):
            until("the publisher", self.outbox_is_sent)

    def load(self):
        with self.token("consume"):
            shell(blocks("With curl and psql", "sh", self.server.url)[0], "sh")

    def events(self, table):
        return [json.loads(value)["event"] for (value,) in self.rows(f'SELECT value FROM {table} ORDER BY "offset"')]

    def test_events_are_sent_as_they_are(self):
        events = ["1e999", '{"price": 0.10000000000000000001}', "9" * 5_000, '"\\u0000"', '"\\ud83d"', '"zoë 😀"']
        events += ['{"a": 1,\n"a": 2}', "[" * 400 + "]" * 400]
        self.add(events)
        self.publish()
        self.db.execute("UPDATE outbox SET sent_at = NULL")  # as if the response had been lost
        self.publish()
        self.assertEqual(self.rows("SELECT refusal FROM outbox WHERE refusal IS NOT NULL"), [])
        got = [record.raw.decode().partition('"event":')[2][:-1] for record in self.log.read_topic("orders", raw=True)]
        self.assertEqual(got, events)

    def test_refused_rows_block_nothing_and_are_kept(self):
        self.add([1, "[" * 11_000 + "]" * 11_000, 2, f'"{"x" * (17 << 20)}"'])
        self.add([0], customer="x" * 40_000)
        self.add([3])
        self.publish()
        self.assertEqual([record.value["event"] for record in self.log.read_topic("orders")], [1, 2, 3])

        self.db.execute("UPDATE outbox SET sent_at = now() - interval '6 days' WHERE position < 6")
        self.add([4])
        self.publish()
        kept = self.rows("SELECT position, refusal IS NOT NULL FROM outbox ORDER BY 1")
        self.assertEqual(kept, [(2, True), (4, True), (5, True), (6, False), (7, False)])

    def test_rows_wait_through_refusals_that_do_not_blame_them(self):
        misspelled = {"code": "malformed-request", "outcome": "not-applied", "errors": [{"pointer": "/keyFrom"}]}
        refusals = [
            (400, "text/plain", b"Client sent an HTTP request to an HTTPS server."),
            (413, "text/html", b"<p>Request Entity Too Large</p>"),
            (422, "application/problem+json", b'{"title":"Refused by a gateway","errors":{"body":["invalid"]}}'),
            (400, "application/problem+json", json.dumps(misspelled).encode()),
        ]
        self.add([1])

        self.publish(url=self.proxy_that_first_responds(refusals))

        self.assertEqual(self.rows("SELECT refusal FROM outbox"), [(None,)])
        self.assertEqual([record.value["event"] for record in self.log.read_topic("orders")], [1])

    def proxy_that_first_responds(self, responses):
        target = self.server.url

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if responses:
                    status, media, content = responses.pop(0)
                else:
                    passed = httpx.post(target + self.path, content=body, headers=dict(self.headers))
                    status, media, content = passed.status_code, passed.headers["Content-Type"], passed.content

                self.send_response_only(status)
                self.send_header("Content-Type", media)
                self.end_headers()
                self.wfile.write(content)

        proxy = self.enterContext(HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=proxy.serve_forever).start()
        self.addCleanup(proxy.shutdown)
        return f"http://127.0.0.1:{proxy.server_port}"

    def test_one_append_for_each_row(self):
        [changed_lines] = blocks("The outbox on Kafka", "python", self.server.url)
        self.add([1, "1e999"])
        self.publish()
        self.add([3, f'"{"x" * (2 << 20)}"', 4])
        self.add([5], customer=None)
        for _ in range(2):
            self.db.execute("UPDATE outbox SET sent_at = NULL")
            self.publish(changed_lines)
        got = [(record.key, record.value["event"]) for record in self.log.read_topic("orders")]
        self.assertEqual([event for key, event in got if key == "anna"], [1, float("inf"), 3, 4])
        self.assertEqual([pair for pair in got if pair[0] != "anna"], [(None, 5)])
        self.assertEqual(self.rows("SELECT position FROM outbox WHERE refusal IS NOT NULL"), [(4,)])

    def test_client_with_a_token(self):
        self.log.append("orders", "paid")
        [program] = blocks("With a client", "python", self.server.url)
        with self.token("consume"), running([sys.executable, "-c", program]):
            self.assertEqual(until("the row", lambda: self.rows("SELECT value FROM order_values")), [(b"paid",)])

    def test_restore(self):
        self.add(range(50))
        self.publish()
        self.db.execute("UPDATE outbox SET sent_at = sent_at - interval '1 day'")
        self.add(range(50, 100))  # these are in the backup, and will be resent all the same
        self.publish()
        [(began,)] = self.rows("SELECT now()::text")
        with self.token("admin"):
            shell(f'"$ONCELOG_BINARY" backup --url {self.server.url} monday.db')
        self.add(range(100, 200))
        self.publish()
        self.log.append("orders", {"event": "only in the table"}, key="anna")
        self.load()

        self.server.kill()
        data = Path(self.server.folder.name, "data")
        shell(f'mv {data} lost && "$ONCELOG_BINARY" restore monday.db {data} && cp lost/access.json {data}')
        self.add(range(200, 250))  # the application has gone on
        self.server.start()
        resend, rename = blocks("7. Resend the outbox, and load again", "sql")
        self.assertEqual(self.db.execute(resend.replace("2026-01-02T03:04:05Z", began)).rowcount, 150)
        self.publish()

        with self.assertRaises(subprocess.CalledProcessError):  # although the topic has grown past its cursor
            self.load()
        self.db.execute(rename)
        self.load()
        self.assertEqual(self.events("orders"), list(range(250)))
        self.assertEqual(self.events("orders_before_restore"), [*range(200), "only in the table"])
