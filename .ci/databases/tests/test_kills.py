"""The loaders and the outbox publisher lose and double nothing, while they and the server are killed."""

import json
import random
import re
import shutil
import subprocess
import sys
import time
from itertools import cycle, islice

import httpx
from guide import Case, blocks, running, shell, until

OTHERS = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name <> 'test'"

# While the test holds the lock 1, a transaction that has changed these tables waits in its COMMIT.
GATE = """
    CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER gate AFTER UPDATE ON cursors INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION gate();
    CREATE CONSTRAINT TRIGGER gate AFTER UPDATE ON outbox INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION gate();
"""


class KillTest(Case):
    def setUp(self):
        super().setUp()
        self.server, self.log = self.serve()
        self.log.create_topic("orders", 4)
        self.db.execute(GATE)
        self.random, self.count = random.Random(1), 0

    def restart_server(self):
        self.server.kill()
        self.server.start()

    def kill_at_work(self, command, copies):
        """Kills the server while the program works, and then the program."""
        with running(command), running(command if copies > 1 else ["true"]):
            until("a transaction", lambda: self.rows(f"SELECT 1 {OTHERS}"))
            time.sleep(self.random.uniform(0, 0.05))
            self.restart_server()
            time.sleep(self.random.uniform(0, 0.3))

    def kill_in_commit(self, command, copies, succeeds):
        """Kills the program when it has done everything but learn whether its commit succeeds."""
        self.db.execute("SELECT pg_advisory_lock(1)")
        with running(command), running(command if copies > 1 else ["true"]):
            until("a commit", lambda: self.rows(f"SELECT 1 {OTHERS} AND wait_event = 'advisory'"))
        if not succeeds:
            self.db.execute(f"SELECT pg_terminate_backend(pid, 60000) {OTHERS}")
        self.db.execute("SELECT pg_advisory_unlock(1)")

    def run_through_kills(self, command, add_work, is_done, copies=2):
        kills = (
            lambda: self.kill_at_work(command, copies),
            lambda: self.kill_in_commit(command, copies, succeeds=False),
            lambda: self.kill_in_commit(command, copies, succeeds=True),
        )
        for kill in islice(cycle(kills), 9):
            add_work()
            kill()
            until("the end of its sessions", lambda: not self.rows(f"SELECT 1 {OTHERS}"))
        add_work()
        with running(command):
            until("the rest of the work", is_done)

    def append(self):
        values = [{"n": n, "customer": n % 50} for n in range(self.count, self.count + 1_500)]
        self.count += self.log.append_each("orders", values, idempotency_key_from="/n", key_from="/customer").count

    def check_loader(self, command, table, value):
        def is_done():
            return self.rows(f'SELECT count(DISTINCT (partition, "offset")) FROM {table}') == [(self.count,)]

        self.run_through_kills(command, self.append, is_done)
        stored = sorted((r.partition, r.offset, r.raw) for r in self.log.read_topic("orders", raw=True))
        loaded = self.rows(f'SELECT partition, "offset", {value} FROM {table} ORDER BY 1, 2')
        self.assertEqual((len(loaded), len(stored)), (15_000, 15_000))
        self.assertTrue(loaded == stored)

    def test_curl_and_psql(self):
        [script] = blocks("With curl and psql", "sh", self.server.url)
        again_and_again = ["sh", "-c", 'while :; do sh -c "$0"; done', script]
        self.check_loader(again_and_again, "orders", "convert_to(value, 'UTF8')")

    def test_two_runs_from_one_cursor(self):
        self.append()
        command = ["sh", "-c", blocks("With curl and psql", "sh", self.server.url)[0]]
        self.db.execute("SELECT pg_advisory_lock(1)")
        runs = [subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) for _ in "ab"]
        until("both transactions", lambda: len(self.rows(f"SELECT 1 {OTHERS} AND wait_event_type = 'Lock'")) == 2)
        self.db.execute("SELECT pg_advisory_unlock(1)")
        first, second = sorted(run.communicate(timeout=60)[1] for run in runs)
        self.assertEqual((first, self.rows("SELECT count(*) FROM orders")), ("", [(self.count,)]))
        self.assertIn("no rows returned for \\gset", second)

    def test_cursor_that_no_longer_fits(self):
        self.append()
        [script], base = blocks("With curl and psql", "sh", self.server.url), f"{self.server.url}/topics/orders"

        def refusal():
            with self.assertRaises(subprocess.CalledProcessError):
                shell(script)
            [(cursor,)] = self.rows("SELECT cursor FROM cursors WHERE name = 'orders'")
            return httpx.get(f"{base}/export.csv", params={"cursor": cursor}).json()

        shell(script)
        offset = self.log.append("orders", "trimmed", partition=0).offset
        self.log.append("orders", "kept", partition=0)
        httpx.delete(f"{base}/partitions/0/records", params={"before": offset + 1}, timeout=60).raise_for_status()
        problem = refusal()
        self.assertEqual(problem["code"], "records-trimmed")
        self.db.execute("UPDATE cursors SET cursor = %s", [problem["cursor"]])
        self.assertIn("COPY 1\n", shell(script))

        self.log.delete_topic("orders")
        self.log.create_topic("orders", 4)
        self.assertEqual(refusal()["code"], "position-lost")

    def test_restart_and_rollback(self):
        [script], data = blocks("With curl and psql", "sh", self.server.url), f"{self.server.folder.name}/data"
        [program] = blocks("With a client", "python", self.server.url)
        client = [sys.executable, "-c", program]

        def load():
            shell(script)
            self.assertEqual(self.rows("SELECT count(*) FROM orders"), [(self.count,)])
            with running(client):
                until("the client's rows", lambda: self.rows("SELECT count(*) FROM order_values") == [(self.count,)])

        self.append()
        load()
        self.server.kill()
        shutil.copytree(data, "snapshot")
        self.server.start()
        self.append()
        load()

        self.server.kill()
        shutil.copytree("snapshot", data, dirs_exist_ok=True)
        self.server.start()
        self.append()
        self.append()
        with self.assertRaises(subprocess.CalledProcessError) as refused:
            shell(script)
        self.assertIn(b"410", refused.exception.stderr)
        self.assertIn("position-lost", subprocess.run(client, capture_output=True, text=True, timeout=60).stderr)

    def test_client(self):
        [program] = blocks("With a client", "python", self.server.url)
        self.check_loader([sys.executable, "-c", program], "order_values", "value")

    def test_two_clients_from_one_cursor(self):
        self.append()
        command = [sys.executable, "-c", blocks("With a client", "python", self.server.url)[0]]
        self.db.execute("SELECT pg_advisory_lock(1)")
        with running(command), running(command):
            until("both transactions", lambda: len(self.rows(f"SELECT 1 {OTHERS} AND wait_event_type = 'Lock'")) == 2)
            self.db.execute("SELECT pg_advisory_unlock(1)")
            until("both commits", lambda: len(self.rows(f"SELECT 1 {OTHERS} AND state = 'idle'")) == 2)
        self.assertEqual(self.rows("SELECT count(*) FROM order_values"), [(self.count,)])

    def test_outbox(self):
        publisher = [sys.executable, "-c", blocks("The outbox", "python", self.server.url)[0]]
        too_large = {750, 751}

        def add_events():
            """Adds less than the publisher takes at once, so that rows which come back are posted with new ones."""
            rows = [
                (f"customer {n % 50}", json.dumps({"n": n, "note": "x" * (1 << 20 if n in too_large else n % 100)}))
                for n in range(self.count, self.count + 100)
            ]
            self.db.cursor().executemany("INSERT INTO outbox (customer, event) VALUES (%s, %s)", rows)
            self.count += len(rows)

        self.run_through_kills(publisher, add_events, self.outbox_is_sent, copies=1)
        got, partitions = {}, set()
        for record in self.log.read_topic("orders"):
            got.setdefault(record.key, []).append(record.value["event"]["n"])
            partitions.add((record.key, record.partition))
        expected = {f"customer {c}": [n for n in range(c, 1_000, 50) if n not in too_large] for c in range(50)}
        self.assertTrue(got == expected, "events are missing, doubled or out of order")
        self.assertEqual((len(partitions), len({partition for _, partition in partitions})), (50, 4))
        refused = self.rows("SELECT event FROM outbox WHERE refusal IS NOT NULL")
        self.assertEqual({event["n"] for (event,) in refused}, too_large)

    def test_outbox_record_is_as_printed(self):
        self.db.execute(blocks("The outbox", "sql")[1])
        with running([sys.executable, "-c", blocks("The outbox", "python", self.server.url)[0]]):
            [record] = until("the record", lambda: list(self.log.read_topic("orders", key="anna", raw=True)))
        texts = record.raw.decode(), blocks("The outbox", "text")[0].strip()
        self.assertEqual(*(re.sub("[0-9a-f-]{36}", "UUID", text) for text in texts))
