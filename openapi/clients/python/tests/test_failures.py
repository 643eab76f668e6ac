"""Whose fault a failure is: a proxy's, a producer's or a record's."""

import asyncio
import logging
import time
import unittest
from collections import Counter
from functools import partial
from unittest import mock

from intercepts import respond
from test_worker import Case

from oncelog import AsyncClient, Client, Error
from oncelog._blame import find_producer_error
from oncelog._transport.working_routes import WorkingRoutes
from oncelog._worker.job import Options
from oncelog._worker.lease import PartitionLease, RecordPage
from oncelog._worker.pool import PoolDispatcher
from oncelog._worker.pool_partition import PoolPartition

KINDS = ("serial", "workers", "concurrent", "transform", "asyncio", "asyncio-concurrent", "asyncio-transform")


class Proxy:
    """Answers the next requests itself, with the given statuses."""

    def __init__(self):
        self.statuses = []

    def __call__(self, request, send):
        if self.statuses:
            return respond(self.statuses.pop(0), body=b"page not found")
        return send(request)


class RouteTest(Case):
    def setUp(self):
        super().setUp()
        self.proxy = Proxy()
        self.proxied = self.client(self.server.url, intercept=self.proxy)

    def test_route_that_has_worked_is_retried(self):
        topic = self.topic()
        self.proxied.send(topic, "first").result()
        for status in (404, 405, 421, 499):
            self.proxy.statuses = [status]
            self.proxied.send(topic, status).result()
        self.assertEqual(self.values(topic), ["first", 404, 405, 421, 499])

    def test_other_refusals_and_other_routes_fail_at_once(self):
        topic = self.topic()
        self.proxied.describe_topic(topic)
        calls = [(status, partial(self.proxied.describe_topic, topic)) for status in (302, 400, 401, 403)]
        for status, call in [*calls, (404, self.proxied.list_topics), (405, partial(self.proxied.delete_topic, topic))]:
            self.proxy.statuses = [status]
            with self.subTest(status), self.assertCode("foreign-answer"):
                call()

    def test_deletion_counts_as_a_success(self):
        first, second = self.topic("1"), self.topic("2")
        self.proxied.delete_topic(first)
        self.proxy.statuses = [404]
        self.proxied.delete_topic(second)
        with self.assertCode("unknown-topic"):
            self.log.describe_topic(second)

    def test_asyncio_follower_goes_on(self):
        topic = self.topic(values=[0])

        async def follow():
            async with AsyncClient(self.server.url, intercept=self.proxy) as log:
                reader = log.read_topic(topic, follow=True)
                first = await anext(reader)
                self.proxy.statuses = [404]
                await asyncio.to_thread(self.log.append, topic, 1)
                return [first.value, (await anext(reader)).value]

        self.assertEqual((asyncio.run(follow()), self.proxy.statuses), ([0, 1], []))

    def test_names_are_no_part_of_a_route(self):
        for worked, other, is_same in [
            ("/topics/a/partitions/0/records?offset=1", "/topics/keys/partitions/7/records", True),
            ("/topics/a/source/keys/1", "/topics/b/source/keys/2", True),
            ("/topics/a/consumers/b", "/topics/topics/consumers/consumers", True),
            ("/producers/a/bookmarks", "/producers/b/bookmarks", True),
            ("/producers/a", "/producers/a/bookmarks", False),
            ("/topics", "/topics/a", False),
        ]:
            routes = WorkingRoutes()
            routes.note_success("GET", worked)
            self.assertEqual(routes.is_lost_by_proxy("GET", other, 404), is_same, f"{other} after {worked}")


class WorkerCase(Case):
    def run_worker(self, kind, topic, handler, **options):
        """Runs one of KINDS. The handler gets only the record."""
        options = {"retry_delay": 0, "stop": self.stop, **options}
        options |= {"concurrency": 4} if "concurrent" in kind else {"workers": 2} if kind == "workers" else {}
        method = "transform" if "transform" in kind else "work"
        if "asyncio" not in kind:
            return getattr(self.log, method)(topic, "c", lambda record, *_: handler(record), **options)

        async def handle(record, *_):
            handler(record)

        async def main():
            async with AsyncClient(self.server.url) as log:
                await getattr(log, method)(topic, "c", handle, **options)

        with mock.patch.object(logging.getLogger("oncelog"), "error"):  # which says that the worker has stopped
            asyncio.run(main())


class ProducerTest(WorkerCase):
    def fenced_handler(self):
        """Returns a handler that wraps the error of its producer, whose name another client has claimed."""
        out, old, new = self.topic("out"), *(self.client(self.server.url, producer=self.name) for _ in range(2))
        old.place(out), new.place(out)

        def handle(record):
            try:
                old.append(out, record.value)
            except Error as error:
                raise RuntimeError("the order was not billed") from error

        return handle

    def test_fenced_producer_stops_each_kind_of_worker(self):
        fenced, dead = self.fenced_handler(), self.topic("dead")
        for kind in KINDS:
            with self.subTest(kind):
                topic, calls = self.topic(kind, values=["done", "healthy"]), Counter()

                def handle(record, calls=calls):
                    calls[record.value] += 1
                    if record.value == "healthy":
                        fenced(record)

                with self.assertCode("producer-fenced"):
                    self.run_worker(kind, topic, handle, dead_letter_topic=dead)
                self.assertEqual(calls, {"done": 1, "healthy": 2})
                self.assertEqual((self.positions(topic), self.values(dead)), ([(1, None)], []))

    def test_only_attempt_makes_no_dead_letter(self):
        topic, dead = self.topic(values=[0]), self.topic("dead")
        self.log.close_topic(topic)  # so that a worker which does not stop returns, and the test fails
        with self.assertCode("producer-fenced"):
            self.run_worker("serial", topic, self.fenced_handler(), dead_letter_topic=dead, max_attempts=1)
        self.assertEqual(self.values(dead), [])

    def test_backlog_does_not_put_off_the_stop(self):
        """The first failures open the circuit breaker, so the worker prefers untried records to retries."""
        topic, handle = self.topic(values=range(300)), mock.Mock(side_effect=Error("stopped", "", "not-applied"))
        with self.assertCode("stopped"):
            self.run_worker("concurrent", topic, handle, retry_delay=0.3)
        self.assertLess(handle.call_count, 50)

    def test_stopped_producers(self):
        """One has had a batch refused. The other resumes, and has found that its input differs."""
        out, dead = self.topic("out", max_batch_bytes=100), self.topic("dead")
        with Client(self.server.url, producer="resumed", resume=True) as earlier:
            earlier.send(out, "another input")

        for code, log in [
            ("stopped", Client(self.server.url, producer="refused")),
            ("sequence-reused", Client(self.server.url, producer="resumed", resume=True)),
        ]:
            topic = self.topic(code, values=["x" * 200])

            def handle(record, log=log):
                log.send(out, record.value).result()

            with self.assertCode(code):
                self.run_worker("serial", topic, handle, dead_letter_topic=dead)
            self.assertRaises(Error, log.close)
            self.assertEqual(self.values(dead), [])

    def test_closed_client_counts_as_stopped(self):
        topic, dead, closed = self.topic(values=[0]), self.topic("dead"), Client(self.server.url)
        closed.close()
        for write in (closed.send, closed.append):
            with self.assertRaisesRegex(RuntimeError, "the client is closed"):
                self.run_worker("serial", topic, lambda _, write=write: write(topic, 1), dead_letter_topic=dead)
        self.assertEqual(self.values(dead), [])

    def test_worker_that_starts_in_an_except_block_blames_records(self):
        topic, dead = self.topic(values=[0]), self.topic("dead")
        self.log.close_topic(topic)
        try:
            raise Error("producer-fenced", "an earlier worker has stopped", "not-applied")
        except Error:
            self.run_worker("serial", topic, lambda record: 1 / record.value, dead_letter_topic=dead, max_attempts=2)
        self.assertEqual(self.values(dead), [0])


class WrappingTest(unittest.TestCase):
    def test_wrapped_errors(self):
        fenced = Error("producer-fenced", "", "not-applied")

        def error_with(**attributes):
            error = RuntimeError()
            for name, value in attributes.items():
                setattr(error, name, value)
            return error

        circle = error_with()
        circle.__cause__ = error_with(__cause__=circle)
        for name, failure, expected in [
            ("from", error_with(__cause__=error_with(__cause__=fenced)), fenced),
            ("in except", error_with(__context__=fenced), fenced),
            ("group", ExceptionGroup("both", [ValueError(), fenced]), fenced),
            ("from None", error_with(__context__=fenced, __cause__=None), None),
            ("other refusal", error_with(__cause__=Error("forbidden", "", "not-applied")), None),
            ("circle", circle, None),
        ]:
            self.assertIs(find_producer_error(failure, unrelated=None), expected, name)


class RetryTest(WorkerCase):
    def test_retry_and_dead_letter_get_the_stored_record(self):
        stored = ("anna", {"totals": [1]}, [("trace", "1")])
        for kind in KINDS:
            with self.subTest(kind):
                topic, dead, seen = self.topic(kind), self.topic(f"{kind}-dead"), []
                self.log.append(topic, stored[1], key=stored[0], headers=stored[2])
                self.stop.clear()

                def handle(record, seen=seen):
                    seen.append(repr(record[3:]))
                    record.value["totals"].append(2)
                    record.headers.clear()
                    if len(seen) == 3:
                        self.stop.set()
                    raise RuntimeError("no")

                self.run_worker(kind, topic, handle, dead_letter_topic=dead, max_attempts=3)
                [letter] = self.log.read(dead)
                self.assertEqual((seen, (letter.key, letter.value, letter.headers[:1])), ([repr(stored)] * 3, stored))

    def test_trimmed_record_is_not_retried(self):
        for kind in ("serial", "concurrent", "transform"):
            with self.subTest(kind):
                topic, seen = self.topic(kind), []
                for value in ("trimmed", "last"):
                    self.log.append(topic, value, key="anna")
                self.stop.clear()

                def handle(record, topic=topic, seen=seen):
                    seen.append(record.value)
                    if len(seen) == 1:
                        self.http.delete(f"/topics/{topic}/partitions/0/records?before=1")
                        raise RuntimeError("no")
                    self.stop.set()

                self.run_worker(kind, topic, handle)
                self.assertEqual(seen, ["trimmed", "last"])

    def test_failure_ends_a_drain(self):
        """The partition's next holder would count the attempts from the start."""
        page = RecordPage(PartitionLease("member", 0, 1, 30, None, 1, "", 0), [{"offset": 0}], 1)
        partition, claims = PoolPartition(page, 500, assumes_end=True), mock.Mock()
        dispatcher = PoolDispatcher(mock.Mock(halted=False, options=Options(concurrency=4)), claims)
        dispatcher._partitions.append(partition)
        partition.acquire_permit(may_retry=True), partition.startable(), partition.take_progress(at_once=True)

        partition.draining_since = time.monotonic()
        partition.window.fail(0)
        dispatcher._drain_or_release(partition)
        self.assertEqual((partition.draining_since, claims.end_lease.call_count), (None, 0))
