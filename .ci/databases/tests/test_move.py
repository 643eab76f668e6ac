"""The outbox and the loaders through the move of docs/move.md."""

import json
import signal
import sys

from guide import Case, blocks, running, shell, until


class MoveTest(Case):
    def setUp(self):
        super().setUp()
        self.old, self.log = self.serve()
        self.log.create_topic("orders", 2)

    def add(self, events):
        insert = "INSERT INTO outbox (customer, event) VALUES (%s, %s)"
        self.db.cursor().executemany(insert, [(f"customer {event % 5}", str(event)) for event in events])

    def publisher(self, server):
        return running([sys.executable, "-c", blocks("The outbox", "python", server.url)[0]])

    def drain(self, server):
        [query] = blocks("2. Stop the writers", "sql")
        with self.publisher(server) as publisher:
            until("the outbox to drain", lambda: self.rows(query) == [(0,)])
            publisher.terminate()
            self.assertEqual(publisher.wait(60), 0)

    def load(self, server):
        """Runs both loaders until they have all records."""
        shell(blocks("With curl and psql", "sh", server.url)[0], "sh")
        with running([sys.executable, "-c", blocks("With a client", "python", server.url)[0]]):
            until("the client", lambda: len(self.events("order_values")) >= len(self.events("orders")))

    def events(self, table):
        return sorted(json.loads(value)["event"] for (value,) in self.rows(f"SELECT value FROM {table}"))

    def test_publisher_stops_between_transactions(self):
        """A lock holds the publisher after its request and before its commit, which is when the signal comes."""
        self.db.execute(
            "CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql"
            " AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';"
            "CREATE TRIGGER hold BEFORE DELETE ON outbox EXECUTE FUNCTION hold()"
        )
        for event, stop in enumerate((signal.SIGTERM, signal.SIGINT)):
            self.add([event])
            self.db.execute("SELECT pg_advisory_lock(1)")
            with self.publisher(self.old) as publisher:
                until("the publisher", lambda: self.rows("SELECT 1 FROM pg_locks WHERE NOT granted"))
                publisher.send_signal(stop)
                self.db.execute("SELECT pg_advisory_unlock(1)")
                self.assertEqual(publisher.wait(60), 0)
            self.assertTrue(self.outbox_is_sent())
        self.assertEqual(len(list(self.log.read_topic("orders"))), 2)

    def test_move(self):
        new, _ = self.serve()
        self.add(range(50))
        self.drain(self.old)
        self.load(self.old)
        self.add(range(50, 100))
        self.drain(self.old)
        self.load(self.old)
        shell(f'"$ONCELOG_BINARY" topic trim orders --partition 0 --before 3 --url {self.old.url}')  # offsets shift
        shell(f'"$ONCELOG_BINARY" copy {self.old.url} {new.url}')
        [script] = blocks("Loaders", "sh")
        for loader in ("orders", "order_values"):
            shell(script.replace("http://new:8080", new.url).replace("'orders'", f"'{loader}'"), "sh")
        self.old.kill()
        new.kill()
        new.start()

        self.add(range(100, 150))
        self.drain(new)
        self.load(new)
        self.assertEqual(self.events("orders"), list(range(150)))
        self.assertEqual(self.events("order_values"), list(range(150)))
