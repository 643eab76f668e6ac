"""Records keep their own deadlines while the client waits for a topic's description or for a producer id."""

import math
import threading
import time
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

from intercepts import respond
from test_calls import Case

from oncelog import Client, Error
from oncelog._request_lock import RequestLock


class Outage:
    """The first request to a route hangs until `end` is set, and then fails."""

    def __init__(self, route: str) -> None:
        self.route, self.began, self.end = route, threading.Event(), threading.Event()

    def __call__(self, request, send):
        if self.began.is_set() or self.route not in request.path:
            return send(request)

        self.began.set()
        self.end.wait(60)
        return respond(502)


class DeadlineTest(Case):
    def test_old_records_give_up_together_and_new_ones_go_on(self) -> None:
        for route in ("topics", "producers"):
            with self.subTest(route):
                topic, outage = self.topic(route, partitions=2), Outage(f"/{route}")
                log = self.client(self.server.url, intercept=outage)

                with mock.patch.object(log._server, "deadline", time.monotonic):
                    old = [log.send(topic, "x" * 300_000, partition=0) for _ in range(4)]
                    outage.began.wait(60)
                recent = [log.send(topic, "new", partition=partition) for partition in (0, 1)]
                outage.end.set()

                self.assertRaises(Error, log.flush)
                codes = [getattr(future.exception(), "code", "stored") for future in old + recent]
                self.assertEqual(codes, ["foreign-answer"] * 4 + ["stored"] * 2)
                self.assertEqual(self.values(topic), ["new", "new"])

    def test_request_for_an_id_has_the_deadline_of_its_record(self) -> None:
        topic = self.topic()
        for options in ({}, {"producer": "named"}):
            with self.subTest(**options):
                outage = Outage("/producers")
                outage.end.set()
                log = Client(self.server.url, intercept=outage, **options)

                # The retry is due after the record's deadline, so only a request with a new deadline would succeed.
                times = [time.monotonic() + 600, *[math.inf] * 9]
                deadlines = mock.patch.object(log._server, "deadline", side_effect=times)
                long_delay = mock.patch("oncelog._server.random.uniform", return_value=10_000)
                with deadlines, long_delay, mock.patch("oncelog._server.pause"), self.assertCode("foreign-answer"), log:
                    log.send(topic, 1).result()

    def test_records_that_have_waited_survive_one_failed_request_for_an_id(self) -> None:
        topic, outage = self.topic(), Outage("/producers")
        outage.end.set()
        log = self.client(self.server.url, intercept=outage)

        for value, seconds_left in (("first id", 0), ("overdue", 0), ("almost overdue", 0.09)):
            outage.began.clear()
            times = [time.monotonic() + seconds_left, math.inf]
            deadlines = mock.patch.object(log._server, "deadline", side_effect=times)
            with deadlines, mock.patch("oncelog._producer.producer_id._MAX_IDLE", -1):  # each batch needs a new id
                log.send(topic, value).result()
            self.assertTrue(outage.began.is_set(), f"{value}: no id was requested")

        self.assertEqual(self.values(topic), ["first id", "overdue", "almost overdue"])

    def test_import_that_was_paused_survives_one_failed_request(self) -> None:
        for route in ("producers", "bookmarks"):
            with self.subTest(route):
                topic, outage = self.topic(route), Outage(f"/{route}")
                outage.end.set()
                log = Client(self.server.url, intercept=outage, producer=topic, resume=True)

                times = [time.monotonic(), *[math.inf] * 9]  # only the record is overdue
                with mock.patch.object(log._server, "deadline", side_effect=times), log:
                    log.send(topic, 1)

                self.assertTrue(outage.began.is_set(), "no request has failed")
                self.assertEqual(self.values(topic), [1])

    def test_deadline_for_an_id_is_renewed_once_in_an_outage(self) -> None:
        topic, outage = self.topic(), Outage("/producers")
        outage.end.set()
        log = self.client(self.server.url, intercept=outage)

        for renewed in (time.monotonic(), math.inf):
            outage.began.clear()
            with mock.patch.object(log._server, "deadline", side_effect=[time.monotonic(), renewed]):
                log.send(topic, 1)
                with self.assertCode("foreign-answer"):
                    log.flush()


class RequestLockTest(unittest.TestCase):
    def test_only_overdue_threads_share_the_failure_of_the_holder(self) -> None:
        lock, fail = RequestLock(), mock.Mock(side_effect=Error("unreachable", "no answer", "unknown", True))

        def retry_while_others_wait() -> list[Future[str]]:
            waiters = [pool.submit(lock.run, lambda: "ran", deadline) for deadline in (0, math.inf)]
            end = time.monotonic() + 30
            while not waiters[0].done() and time.monotonic() < end:
                with suppress(Error):
                    lock.attempt(fail)
                time.sleep(0.01)
            self.assertEqual([waiter.done() for waiter in waiters], [True, False])
            return waiters

        with ThreadPoolExecutor() as pool:
            overdue, patient = lock.run(retry_while_others_wait, math.inf)

        self.assertRaisesRegex(Error, "no answer", overdue.result)
        self.assertEqual((patient.result(), lock.run(lambda: "ran later", deadline=0)), ("ran", "ran later"))
