import contextlib
import io
import logging
import multiprocessing
import pickle
import sys
import threading
import unittest
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest import mock

import httpx
from faults import Line, Server
from intercepts import before, query_of, refused

import oncelog
from oncelog import Ack, Client, Place, Request, Response

Send = Callable[[Request], Response]

logging.getLogger("oncelog").setLevel(logging.ERROR)


class ClientTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def topic(self, **config: int) -> str:
        name = self.id().rpartition(".")[2]
        httpx.put(f"{self.server.url}/topics/{name}", json=config).raise_for_status()
        return name

    def values(self, topic: str, partition: int = 0) -> list[object]:
        with Client(self.server.url) as log:
            return [record.value for record in log.read(topic, partition)]

    def test_what_is_sent_is_read(self) -> None:
        topic, when = self.topic(), datetime(2026, 1, 2, 3, 4, 5, 678000, timezone.utc)
        values = ["text", b"\xff\x00", {"a": [1, 2.5, None]}, 17, None, "", b""]
        with Client(self.server.url) as log:
            for value in values:
                sent = log.send(topic, value, key=b"\xfe", headers={"trace": "1"}, timestamp=when)
            self.assertEqual(sent.result(), Ack(0, len(values) - 1, False))
            records = list(log.read(topic))
            self.assertEqual([record.value for record in records], values)
            self.assertEqual(records[0][:4], (0, 0, when, b"\xfe"))
            self.assertEqual(records[0].headers, [("trace", "1")])
            self.assertEqual([record.offset for record in log.read(topic, offset=-2)], [5, 6])

    def test_any_json_can_be_read(self) -> None:
        topic = self.topic()
        for value in ("9" * 5000, "[" * 500 + "]" * 500, "1"):
            httpx.post(f"{self.server.url}/topics/{topic}/records", content=value).raise_for_status()
        self.assertEqual([type(value) for value in self.values(topic)], [Decimal, list, int])

    def test_each_record_once_and_in_order(self) -> None:
        """Whatever becomes of requests and answers."""
        topic = self.topic(partitions=2)
        faults = ["lost answer", "503 before", "503 after", "reset", "half an answer"]
        line = Line(self.server, *(fate for fault in faults for fate in (fault, "pass")))
        self.addCleanup(line.server_close)
        with mock.patch("oncelog._producer.partition_queue._MAX_BATCH", 10), Client(line.url) as log:
            acks = [log.send(topic, n, partition=n % 2) for n in range(300)]
        self.assertEqual([ack.result().offset for ack in acks], [n // 2 for n in range(300)])
        self.assertTrue(any(ack.result().duplicate for ack in acks))
        self.assertEqual(
            [self.values(topic, 0), self.values(topic, 1)], [list(range(0, 300, 2)), list(range(1, 300, 2))]
        )

    def test_server_is_killed(self) -> None:
        """Each time when a batch is on disk and its answer is not yet out."""
        topic = self.topic()
        line = Line(self.server, "pass", "pass", "server killed")
        self.addCleanup(line.server_close)
        with mock.patch("oncelog._producer.partition_queue._MAX_BATCH", 100), Client(line.url) as log:
            for n in range(1000):
                log.send(topic, n)
        self.assertEqual(self.values(topic), list(range(1000)))

    def test_forked_process(self) -> None:
        """Its records are not taken for those of its parent."""
        topic = self.topic()
        with Client(self.server.url) as log:
            log.send(topic, "tick").result()
            child = multiprocessing.get_context("fork").Process(target=lambda: log.send(topic, "tick").result(10))
            child.start()
            child.join()
            self.assertEqual(child.exitcode, 0)
            log.send(topic, "tick")
        self.assertEqual(self.values(topic), ["tick"] * 3)

    def test_error_in_a_pool_of_processes(self) -> None:
        """If it could not be pickled, the pool would wait for ever."""
        with self.assertRaises(oncelog.Error) as raised, Client(self.server.url) as log:
            log.send("unknown", "tick")
        error = pickle.loads(pickle.dumps(raised.exception))
        self.assertEqual((str(error), vars(error)), (str(raised.exception), vars(raised.exception)))

    def test_callbacks_send(self) -> None:
        """Also when there is no room for more records."""
        topic = self.topic()
        with mock.patch("oncelog._producer.buffer._MAX_PENDING_RECORDS", 10), Client(self.server.url) as log:
            for n in range(100):
                log.send(topic, n).add_done_callback(lambda _: log.send(topic, "stored"))
        self.assertEqual(self.values(topic).count("stored"), 100)

    def test_callback_exits(self) -> None:
        """The next records are stored all the same."""
        topic = self.topic()
        added = threading.Event()
        log = Client(self.server.url, intercept=before(lambda request: request.method == "GET" or added.wait()))
        log.send(topic, 1).add_done_callback(lambda _: sys.exit())
        added.set()  # the callback of a record that is already stored would run in this thread
        log.send(topic, 2).result(10)
        log.close()

    def test_interrupted_send(self) -> None:
        """If the program goes on after Ctrl-C, its records are all stored."""
        topic = self.topic()
        with Client(self.server.url) as log:
            submit = log._parts.producer._sender.threads.submit

            def interrupted(*work: Any) -> None:
                submit(*work)
                raise KeyboardInterrupt

            for _ in range(50):
                log.flush()
                with mock.patch.object(log._parts.producer._sender.threads, "submit", interrupted), contextlib.suppress(KeyboardInterrupt):
                    log.send(topic, "tick")
                for _ in range(10):
                    log.send(topic, "tock")
        self.assertEqual(self.values(topic).count("tock"), 500)

    def test_small_batches_and_lost_answers(self) -> None:
        topic = self.topic(maxBatchBytes=2000)
        line = Line(self.server, "lost answer", "pass")
        self.addCleanup(line.server_close)
        values = [f"{n:900}" for n in range(30)]
        with Client(line.url) as log:
            for value in values:
                log.send(topic, value)
        self.assertEqual(self.values(topic), values)

    def test_following_from_the_end_skips_nothing(self) -> None:
        """Even if a record arrives during the first wait, and the answer is lost."""
        topic, lost = self.topic(), False

        def answer(request: Request, send: Send) -> Response:
            nonlocal lost
            if not lost and query_of(request).get("waitMs", "0") != "0":
                lost = True
                log.send(topic, "first").result()
                raise ConnectionResetError
            self.assertFalse(lost and query_of(request).get("offset") == "latest", "the reader skips a record")
            return send(request)

        with Client(self.server.url) as log, Client(self.server.url, intercept=answer) as reader:
            log.send(topic, "old").result()
            following = reader.read(topic, offset="latest", follow=True)
            self.assertEqual(next(following).value, "first")

    def test_following_notices_a_new_topic(self) -> None:
        topic = self.topic()
        url = f"{self.server.url}/topics/{topic}"
        with Client(self.server.url) as log:
            log.send(topic, "old").result()
            following = log.read(topic, follow=True)
            self.assertEqual(next(following).value, "old")
            httpx.delete(url).raise_for_status()
            self.topic()
            for value in ("skipped", "new"):
                httpx.post(f"{url}/records", json=value).raise_for_status()
            with self.assertRaisesRegex(oncelog.Error, "position-lost"):
                next(following)

    def test_long_outage(self) -> None:
        """Following goes on, however often the server could not be reached."""
        topic, tries = self.topic(), 0

        def answer(request: Request, send: Send) -> Response:
            nonlocal tries
            tries += 1
            if tries < 1100:
                raise refused()
            return send(request)

        with Client(self.server.url) as log, Client(self.server.url, intercept=answer) as reader:
            log.send(topic, "first").result()
            with mock.patch("time.sleep"):
                self.assertEqual(next(reader.read(topic, 0, follow=True)).value, "first")

    def test_give_up_one_by_one(self) -> None:
        """A record that has waited too long does not take newer ones with it."""
        topic, now = self.topic(), 0

        def answer(request: Request, send: Send) -> Response:
            nonlocal now
            if request.path.endswith("/batches") and now < 200:
                now += 50
                log.send(topic, now)
                raise refused()
            return send(request)

        log = Client(self.server.url, intercept=answer)
        with mock.patch("time.monotonic", lambda: now), mock.patch("time.sleep"):
            log.send(topic, 0)
            with self.assertRaises(oncelog.Error):
                log.close()
        self.assertEqual(self.values(topic), [50, 100, 150, 200])

    def test_bad_record_fails_alone(self) -> None:
        topic = self.topic()
        line = Line(self.server, "lost answer", "pass")
        self.addCleanup(line.server_close)
        with Client(line.url) as log:
            acks = [log.send(topic, n, headers={"n": n if n in (3, 30) else "ok"}) for n in range(50)]
            with self.assertRaises(oncelog.Error) as raised:
                log.flush()
            self.assertEqual((raised.exception.code, raised.exception.outcome), ("malformed-request", "not-applied"))
            self.assertEqual([n for n, ack in enumerate(acks) if ack.exception()], [3, 30])
        self.assertEqual(self.values(topic), [n for n in range(50) if n not in (3, 30)])

    def test_cut_retry_after_a_lost_answer(self) -> None:
        """That the retry is malformed says nothing about the first attempt."""
        topic, lost = self.topic(), False

        def answer(request: Request, send: Send) -> Response:
            nonlocal lost
            response = send(replace(request, body=request.body[:5]) if lost else request)
            if request.path.endswith("/batches") and not lost:
                lost = True
                raise ConnectionResetError
            return response

        with self.assertRaises(oncelog.Error) as raised, Client(self.server.url, intercept=answer) as log:
            log.send(topic, 0)
        self.assertEqual((raised.exception.code, raised.exception.outcome), ("malformed-request", "unknown"))

    def test_token_stays_out_of_errors(self) -> None:
        with Client(self.server.url, token="secret\n") as log:
            self.assertEqual(log._server.http._headers["Authorization"], "Bearer secret")
        with self.assertRaises(ValueError) as raised:
            Client(self.server.url, token="secret\nsecret")
        self.assertNotIn("secret", str(raised.exception))

    def test_forgotten_producer_goes_on(self) -> None:
        topic = self.topic()
        with Client(self.server.url) as log:
            log.send(topic, 0).result()
            producers = f"{self.server.url}/topics/{topic}/partitions/0/producers"
            pid = httpx.get(producers).json()["items"][0]["pid"]
            httpx.delete(f"{producers}/{pid}").raise_for_status()
            log.send(topic, 1).result()
        self.assertEqual(self.values(topic), [0, 1])

    def test_gap_after_a_lost_answer(self) -> None:
        """A server that has forgotten the producer may still have the record."""
        topic, lost = self.topic(), False

        def answer(request: Request, send: Send) -> Response:
            nonlocal lost
            body = request.body.replace(b'"baseSeq":1', b'"baseSeq":9') if lost else request.body
            response = send(replace(request, body=body))
            if b'"baseSeq":1' in body:
                lost = True
                raise ConnectionResetError
            return response

        with self.assertRaises(oncelog.Error) as raised, Client(self.server.url, intercept=answer) as log:
            for n in range(3):
                log.send(topic, n).exception()
        self.assertEqual((raised.exception.code, raised.exception.outcome), ("out-of-order-sequence", "unknown"))
        self.assertEqual(self.values(topic), [0, 1, 2])

    # `send` raises only if the topic lookup ends within this wait, and the default is too short for a busy machine.
    @mock.patch("oncelog._producer.router._LOOKUP_WAIT", 600)
    def test_failure_is_reported(self) -> None:
        with Client(self.server.url) as log, self.assertRaises(oncelog.Error) as raised:
            log.send("nowhere", 1)
        self.assertEqual(raised.exception.code, "unknown-topic")
        topic = self.topic()
        line = Line(self.server, "lost answer")
        self.addCleanup(line.server_close)
        with self.assertRaises(oncelog.Error) as raised, Client(line.url, give_up_after=0.5) as log:
            log.send(topic, 1)
        self.assertEqual(raised.exception.outcome, "unknown")

    def test_named_producer_goes_on_where_it_was(self) -> None:
        if "names" not in httpx.get(f"{self.server.url}/limits").json().get("capabilities", []):
            self.skipTest("this server has no named producers")
        topic, lines = self.topic(partitions=3), [f"line {n}" for n in range(20)]
        with Client(self.server.url, producer="importer") as first:
            self.assertEqual(first.place(topic), Place(0, None))
            for line in lines[:12]:
                first.send(topic, line, key=line)
            self.assertEqual(first.place(topic), Place(12, 11))
            with Client(self.server.url, producer="importer") as second:
                self.assertEqual(second.place(topic), Place(12, 11))
                for line in lines[12:]:
                    second.send(topic, line, key=line)
            with self.assertRaises(oncelog.Error) as raised:
                first.send(topic, "too late").result()
            self.assertEqual(raised.exception.code, "producer-fenced")
            with self.assertRaises(oncelog.Error) as raised:
                first.send(topic, "too late").result()
            self.assertEqual(raised.exception.code, "stopped")
            with self.assertRaises(oncelog.Error):
                first.flush()
        self.assertEqual(self.values(topic), lines)
        with Client(self.server.url, producer="importer") as third:
            third.place(topic)
            third.send(topic, "sent before")
            with self.assertRaises(ValueError):
                third.send(topic, float("nan"))
            with self.assertRaises(oncelog.Error) as raised:
                third.send(topic, "would take its place")
            self.assertEqual(raised.exception.code, "stopped")
        self.assertEqual(self.values(topic), [*lines, "sent before"])

    def test_example(self) -> None:
        """As written, but for the address."""
        httpx.put(f"{self.server.url}/topics/orders", json={}).raise_for_status()
        example = Path(__file__).parent.with_name("example.py").read_text()
        self.assertIn(example, Path(__file__).parent.with_name("README.md").read_text())
        output = io.StringIO()
        with contextlib.redirect_stdout(output):
            exec(example.replace("http://127.0.0.1:8080", self.server.url), {})
        self.assertEqual(output.getvalue(), "0 anna {'order': 17}\n1 ben {'order': 18}\n")


if __name__ == "__main__":
    unittest.main()
