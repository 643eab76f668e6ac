"""Readers and workers whose server is rolled back to a snapshot of its disk."""

import itertools
import json
import random
import re
import shutil
import threading
import unittest
from contextlib import suppress
from pathlib import Path

from intercepts import json_of, query_of, respond
from test_calls import CHECKOUT, Case

from oncelog import Error
from oncelog._cursor import format_cursor, parse_cursor


class CursorTest(unittest.TestCase):
    def test_cases_shared_with_typescript(self):
        cases = json.loads((CHECKOUT / "openapi/clients/tests/cursors.json").read_text())
        for case in cases["valid"]:
            position = "S", {partition: (offset, end) for partition, offset, end in case["bookmarks"]}
            self.assertEqual((parse_cursor(case["text"]), format_cursor(*position)), (position, case["text"]))
        for text in cases["malformed"]:
            with self.assertRaisesRegex(Error, "malformed", msg=text):
                parse_cursor(text)

    def test_random_text_is_refused_or_survives_a_round_trip(self):
        seeded, positions = random.Random(1), []
        for _ in range(3000):
            pieces = seeded.choices(["~0.6", "~1.2", "~2.3", "~~E", "~~F", "~", ".", "7"], k=seeded.randrange(7))
            with suppress(Error):
                positions.append(parse_cursor("S" + "".join(pieces)))
        self.assertGreater(len(positions), 500)
        for position in positions:
            self.assertEqual(parse_cursor(format_cursor(*position)), position)


class RollbackCase(Case):
    def restart_with_copy(self, source, target):
        folder = Path(self.server.folder.name)
        self.server.kill()
        shutil.rmtree(folder / target, ignore_errors=True)
        shutil.copytree(folder / source, folder / target)
        self.server.start()

    def snapshot(self):
        self.restart_with_copy("data", "snapshot")

    def roll_back(self):
        self.restart_with_copy("snapshot", "data")

    def append(self, topic, values, partition=0):
        for value in values:
            self.log.append(topic, value, partition=partition)

    def through(self, proxy):
        return self.client(self.server.url, intercept=proxy)


def cursor_after(log, topic, count, cursor=None):
    reader = log.read_topic(topic, cursor=cursor)
    list(itertools.islice(reader, count))
    return reader.cursor


class ReaderTest(RollbackCase):
    def test_rollback_inside_a_page_is_noticed(self):
        """The rollback happens as late as it can: just before the reader's page is read."""
        topic = self.topic(values=range(3))
        start = cursor_after(self.log, topic, 3)
        self.snapshot()
        self.append(topic, ["lost"] * 3)
        cursor = cursor_after(self.log, topic, 2, start)

        def roll_back_before_the_page(request, send):
            if query_of(request)["cursor"] == start:
                self.roll_back()
                self.append(topic, ["new"] * 4)
            return send(request)

        with self.assertCode("position-lost"):
            next(self.through(roll_back_before_the_page).read_topic(topic, cursor=cursor))

    def test_bookmark_beyond_a_later_page_is_still_checked(self):
        topic = self.topic(partitions=2)
        start = cursor_after(self.log, topic, 1)
        self.append(topic, ["kept"] * 3)
        self.snapshot()
        self.append(topic, ["lost"] * 3, partition=1)

        def short_pages(request, send):
            request.target = re.sub("limit=[0-9]+", "limit=1", request.target)
            return send(request)

        cursor = cursor_after(self.through(short_pages), topic, 1, f"{start}~1.2~~{cursor_after(self.log, topic, 7)}")
        self.roll_back()
        self.append(topic, ["new"] * 4, partition=1)
        with self.assertCode("position-lost"):
            list(self.log.read_topic(topic, cursor=cursor))

    def test_reader_continues_if_its_page_has_survived(self):
        topic = self.topic(values=range(4))
        cursor = cursor_after(self.log, topic, 2)
        self.snapshot()
        self.append(topic, ["lost"])
        self.roll_back()
        self.append(topic, ["new"])
        for text in cursor, cursor.partition("~~")[0]:  # release 0.9 wrote the second form
            self.assertEqual([record.value for record in self.log.read_topic(topic, cursor=text)], [2, 3, "new"])


class WorkerTest(RollbackCase):
    def setUp(self):
        super().setUp()
        self.stop = threading.Event()
        timer = threading.Timer(90, self.stop.set)
        timer.start()
        self.addCleanup(timer.cancel)

    def test_transform_stores_lost_results_again(self):
        """A proxy's size limit splits the page into two transactions, and the first one is rolled back."""
        topic, out, rolled_back = self.topic(values=range(2)), self.topic("out"), threading.Event()
        self.log.close_topic(topic)

        def proxy(request, send):
            results = request.body.count(b"result-")
            if results > 1:
                return respond(413)
            if not results or rolled_back.is_set():
                return send(request)
            self.snapshot()
            response = send(request)
            self.roll_back()
            rolled_back.set()
            return response

        log = self.through(proxy)
        log.transform(topic, "c", lambda record, tx: tx.send(out, f"result-{record.value}"), lease=3600, stop=self.stop)
        self.assertEqual(self.values(out), ["result-0", "result-1"])

    def test_lost_dead_letter_is_stored_again_although_its_response_was_lost(self):
        """The worker learns only from the consumer's position that the dead letter was stored."""
        topic, dead = self.topic(values=["bad"]), self.topic("dead")
        claims, stored, rolled_back = itertools.count(), threading.Event(), threading.Event()
        self.log.close_topic(topic)

        def proxy(request, send):
            if request.path.endswith("/claim") and next(claims):
                rolled_back.wait(60)  # otherwise the worker would learn that the topic is finished
            if b"oncelog-origin" in request.body and not stored.is_set():
                self.snapshot()
                self.assertEqual(send(request).status, 200)
                stored.set()
                request.headers["Idempotency-Key"] = "another"  # so it is refused, like a retry whose key has expired
            response = send(request)
            if request.path.endswith("/consumers/c") and stored.is_set() and not rolled_back.is_set():
                self.roll_back()
                rolled_back.set()
            return response

        options = {"concurrency": 2, "dead_letter_topic": dead, "max_attempts": 1, "lease": 3600, "stop": self.stop}
        self.through(proxy).work(topic, "c", lambda record: int(record.value), **options)
        self.assertEqual((rolled_back.is_set(), self.values(dead)), (True, ["bad"]))

    def test_keep_and_after_need_the_capability(self):
        topic, dead = self.topic(values=["bad"]), self.topic("dead")
        self.log.close_topic(topic)
        options = {"concurrency": 2, "dead_letter_topic": dead, "max_attempts": 1, "stop": self.stop}
        for capability, expected in ("positions", {"keep", "after"}), ("other", set()):
            fields = set()

            def proxy(request, send, fields=fields, capability=capability):
                fields.update(json_of(request))
                if request.path == "/limits":
                    return respond(200, body=send(request).body.replace(b"positions", capability.encode()))
                return send(request)

            self.through(proxy).work(topic, capability, lambda record: int(record.value), **options)
            self.assertEqual(fields & {"keep", "after"}, expected)
