"""Concurrent appends share requests, and each still means what it would mean alone."""

import asyncio
import http.client
import json
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock

from test_calls import Case

from oncelog import AsyncClient, Error
from oncelog._record import encode, partition_of
from oncelog._server import Server, sendable_key
from oncelog._shared_appends import KeyedAppend

PATIENCE = 60  # seconds
RATE_LIMITED = {"code": "rate-limited", "detail": "too many", "outcome": "not-applied", "retryable": True}


class Proxy(ThreadingHTTPServer):
    """Notes each append, and lets `on_shared` decide the fate of shared requests, and `on_alone` that of the others.

    Each function returns None to pass the request on, "lose" to drop its response, or a response of its own.
    """

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), Request)
        self.target, self.url = target, f"http://127.0.0.1:{self.server_port}"
        self.on_shared, self.on_alone, self.blocks_route = lambda: None, lambda: None, False
        self.shared, self.alone = [], []  # the keys of each shared request; the key and token of each other append
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()


class Request(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fate = self.fate_of(body)
        if isinstance(fate, tuple):
            return self.respond(*fate)

        upstream = http.client.HTTPConnection(self.server.target.listen)
        upstream.request(self.command, self.path, body, dict(self.headers))
        response = upstream.getresponse()
        content = response.read()
        upstream.close()
        if fate != "lose":
            headers = {name: value for name, value in response.getheaders() if name != "Transfer-Encoding"}
            self.respond(response.status, headers, content)

    do_GET = do_PUT = do_POST

    def fate_of(self, body):
        if key := self.headers["Idempotency-Key"]:
            self.server.alone.append((key[1:-1], self.headers["Authorization"]))
            return self.server.on_alone()
        if self.path != "/appends":
            return None

        if keys := [item["idempotencyKey"] for item in json.loads(body)["appends"]]:
            self.server.shared.append(keys)
        if self.server.blocks_route:
            return 403, {}, b"blocked"
        return self.server.on_shared() if keys else None

    def respond(self, status, headers, content):
        self.send_response_only(status)
        for name, value in {**headers, "Connection": "close"}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


@contextmanager
def traces_of_requests(trace):
    """Yields a list that gets the value of a context variable during each request, with the request's body."""
    seen, attempt = [], Server.attempt

    def traced(*args, **request):
        seen.append((trace.get(None), request.get("content")))
        return attempt(*args, **request)

    with mock.patch.object(Server, "attempt", traced):
        yield seen


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "the condition is still false"
        time.sleep(0.005)


def sharing_of(log):
    return getattr(log, "_blocking_client", log)._parts.writer._shared


@contextmanager
def slot_taken(log):
    """Holds the slot during the block, so that no load on the machine changes which appends go together."""
    sharing, holder = sharing_of(log), KeyedAppend(encode("t", 0, None, None, None, None, None), 0, b"k", 0)
    with mock.patch("oncelog._shared_appends._MAX_HOLD", 10 * PATIENCE):
        sharing._hold_slot({holder})
    try:
        yield sharing
    finally:
        sharing.leave(holder)


class SharingCase(Case):
    def setUp(self):
        super().setUp()
        self.proxy = Proxy(self.server)
        self.addCleanup(self.proxy.stop)
        self.threads = ThreadPoolExecutor(16)
        self.addCleanup(self.threads.shutdown)

        self.warm_up = self.topic("-warm-up")
        self.topic()

    def discover_route(self, log):
        """Makes appends overlap until the client has probed the route, and knows both topics."""
        log._topics.get(self.name)
        log.append(self.warm_up, 0)
        with slot_taken(log) as sharing:
            log.append(self.warm_up, 0)
        until(lambda: sharing.is_open() or sharing._route.is_ruled_out())
        self.proxy.alone.clear()
        return log

    def sharing_client(self, **options):
        return self.discover_route(self.client(self.proxy.url, **options))

    def start_together(self, log, values_by_key, partitions=None):
        """Returns the futures of appends that have all waited for the same request. `partitions` is by key too."""
        futures = []
        with slot_taken(log) as sharing:
            for key, value in values_by_key.items():
                options = {"idempotency_key": key, "partition": (partitions or {}).get(key)}
                futures.append(self.threads.submit(log.append, self.name, value, **options))
                until(lambda: len(sharing._waiting) == len(futures))
        return futures

    def together(self, *appends):
        return [future.exception(PATIENCE) or future.result() for future in self.start_together(*appends)]


class ThreadsTest(SharingCase):
    def test_lone_caller_uses_only_the_route_of_its_partition(self):
        log = self.client(self.proxy.url)

        with mock.patch("oncelog._shared_appends.SharedAppends.queue") as queue:
            for n in range(5):
                log.append(self.name, n)

        queue.assert_not_called()
        self.assertEqual(len(self.proxy.alone), 5)
        self.assertIsNone(sharing_of(log)._route._first_needed_at, "the route was probed")

    def test_keys_mean_the_same_on_both_routes(self):
        keys = ["plain", '"quoted"', " spaces ", "back\\slash", "clé", "x" * 300, "line\nbreak"]
        log = self.sharing_client()

        acks = self.together(log, {key: key for key in keys})
        repeats = [log.append(self.name, key, idempotency_key=key) for key in keys]

        self.assertEqual([len(request) for request in self.proxy.shared], [len(keys)])
        self.assertEqual(repeats, [ack._replace(duplicate=True) for ack in acks])
        self.assertEqual([self.values(self.name)[ack.offset] for ack in acks], keys)

    def test_refusal_fails_only_its_own_append(self):
        log = self.sharing_client()
        self.log.append(self.name, "first", idempotency_key="b")

        a, b, c = self.together(log, {"a": "a", "b": "other", "c": "c"})

        self.assertEqual((b.code, b.outcome), ("key-reused", "not-applied"))
        self.assertEqual([self.values(self.name)[ack.offset] for ack in (a, c)], ["a", "c"])
        self.assertEqual(self.proxy.alone, [("b", None)])
        self.assertTrue(sharing_of(log).is_open())

    def test_retry_whose_original_is_in_another_partition_makes_no_neighbour_a_duplicate(self):
        self.name = self.topic("-wide", partitions=2)
        original = self.log.append(self.name, "b", idempotency_key="b", partition=1 - partition_of("b", 2))
        values, partitions = {key: key for key in "abc"}, {key: partition_of(key, 2) for key in "abc"}

        a, b, c = self.together(self.sharing_client(), values, partitions)

        self.assertEqual((a.duplicate, b, c.duplicate), (False, original._replace(duplicate=True), False))
        self.assertEqual(self.proxy.alone, [])

    def test_lost_response_stores_nothing_twice(self):
        log = self.sharing_client()
        self.proxy.on_shared = lambda: "lose"

        acks = self.together(log, {"a": 1, "b": 2})

        self.assertEqual([ack.duplicate for ack in acks], [True, True])
        self.assertCountEqual(self.values(self.name), [1, 2])

    def test_outcome_is_unknown_if_the_shared_request_may_have_stored_an_append_that_then_fails_alone(self):
        log = self.sharing_client()

        def close_topic_and_hide_the_outcome():
            self.log.close_topic(self.name)
            return 403, {}, b"blocked"

        self.proxy.on_shared = close_topic_and_hide_the_outcome

        errors = self.together(log, {"a": 1, "b": 2})

        self.assertEqual([(error.code, error.outcome) for error in errors], [("topic-closed", "unknown")] * 2)

    def test_shared_appends_of_a_replaced_producer_are_fenced(self):
        log = self.sharing_client(producer=self.name)
        log.place(self.name)
        self.client(self.server.url, producer=self.name).place(self.name)

        errors = self.together(log, {"a": 1, "b": 2})

        self.assertEqual([error.code for error in errors], ["producer-fenced"] * 2)
        self.assertEqual((self.proxy.shared, self.values(self.name)), ([["a", "b"]], []))

    def test_items_that_a_growth_has_overtaken_are_repeated_with_their_keys(self):
        log = self.sharing_client()
        errors = [{"pointer": f"/appends/{n}", "detail": "not-ready: partitions were added"} for n in range(2)]
        problem = {**RATE_LIMITED, "code": "not-ready", "detail": "partitions were added", "errors": errors}
        self.proxy.on_shared = lambda: (503, {}, json.dumps(problem).encode())

        self.together(log, {"a": 1, "b": 2})

        self.assertCountEqual(self.proxy.alone, [("a", None), ("b", None)])
        self.assertCountEqual(self.values(self.name), [1, 2])

    def test_no_retry_comes_before_retry_after_or_after_the_deadline(self):
        log = self.sharing_client()
        self.proxy.on_shared = lambda: (429, {"Retry-After": "3600"}, json.dumps(RATE_LIMITED).encode())

        errors = self.together(log, {"a": 1, "b": 2})

        self.assertEqual([error.code for error in errors], ["rate-limited"] * 2)
        self.assertEqual(self.proxy.alone, [])

    def test_stalled_request_delays_only_its_own_appends(self):
        log, released = self.sharing_client(), threading.Event()
        self.addCleanup(released.set)
        self.proxy.on_shared = lambda: released.wait(PATIENCE) and None
        stalled = self.start_together(log, {"a": 1, "b": 2})
        until(lambda: self.proxy.shared)

        self.assertEqual(log.append(self.name, 3).offset, 0)

        released.set()
        self.assertCountEqual([future.result().offset for future in stalled], [1, 2])

    def test_no_record_takes_a_route_that_a_proxy_blocks(self):
        self.proxy.blocks_route = True
        log = self.sharing_client()

        list(self.threads.map(partial(log.append, self.name), range(32)))

        self.assertEqual(self.proxy.shared, [])
        self.assertCountEqual(self.values(self.name), range(32))

    def test_close_does_not_cut_off_appends_that_wait(self):
        log = self.sharing_client()
        with slot_taken(log) as sharing:
            futures = [self.threads.submit(log.append, self.name, n) for n in range(3)]
            until(lambda: len(sharing._waiting) == 3)
            log.close()

        self.assertCountEqual([future.result().offset for future in futures], range(3))
        self.assertTrue(log._server.http.is_closed)

    def test_signal_handler_can_append_while_its_thread_holds_the_lock(self):
        log = self.sharing_client()

        def interrupted():
            with slot_taken(log) as sharing, sharing._lock:
                return log.append(self.name, 1)

        self.assertEqual(self.threads.submit(interrupted).result(PATIENCE).offset, 0)


class RoutingTest(SharingCase):
    """The client still knows the topic with one partition."""

    def setUp(self):
        super().setUp()
        self.stale = self.sharing_client()
        self.http.patch(f"/topics/{self.name}", json={"partitions": 8}).raise_for_status()

    def test_server_routes_a_lone_append_by_its_key(self):
        acks = [
            self.stale.append(self.name, 1, idempotency_key="order 1"),
            self.stale.append(self.name, 2, idempotency_key="order 2", key="anna"),
            self.stale.append(self.name, 3, key="anna"),
            self.stale.append(self.name, 4, idempotency_key="x" * 300),
        ]

        hashed = ["order 1", "anna", "anna", sendable_key("x" * 300)]
        self.assertEqual([ack.partition for ack in acks], [partition_of(key, 8) for key in hashed])

    def test_explicit_partition_stays(self):
        self.assertEqual(self.stale.append(self.name, 1, idempotency_key="a", partition=0).partition, 0)

    def test_appends_with_and_without_a_partition_share_no_request(self):
        acks = self.together(self.stale, dict.fromkeys("abcd", 1), {"b": 0, "d": 0})

        self.assertEqual([ack.partition for ack in acks], [partition_of("a", 8), 0, partition_of("c", 8), 0])
        self.assertEqual((self.proxy.shared, self.proxy.alone), ([["a", "c"], ["b", "d"]], []))


class TokensTest(SharingCase):
    scopes = ("admin", "produce")

    def test_client_with_a_fixed_token_shares(self):
        log = self.sharing_client(token=self.server.tokens["produce"])

        self.together(log, {"a": 1, "b": 2})

        self.assertEqual(self.proxy.shared, [["a", "b"]])
        self.assertCountEqual(self.values(self.name), [1, 2])

    def test_each_append_has_the_token_of_its_own_caller(self):
        scope = ContextVar("scope", default="admin")  # a background thread would get the default
        log = self.client(self.proxy.url, token=lambda: self.server.tokens[scope.get()])
        keys = [f"{name} {n}" for n in range(32) for name in self.scopes]

        def append(key):
            scope.set(key.split()[0])
            log.append(self.name, 1, idempotency_key=key)

        list(self.threads.map(append, keys))

        self.assertCountEqual(self.proxy.alone, [(key, f"Bearer {self.server.tokens[key.split()[0]]}") for key in keys])


class TasksCase(SharingCase):
    def async_client(self, **options):
        log = AsyncClient(self.proxy.url, **options)
        self.addCleanup(self.discover_route(log._blocking_client).close)
        return log

    async def start_tasks(self, log, values):
        tasks = [asyncio.create_task(log.append(self.name, value, idempotency_key=str(value))) for value in values]
        await asyncio.sleep(0)
        return tasks


class TasksTest(TasksCase):
    def test_burst_takes_few_requests_and_close_waits_for_it(self):
        async def main(log):
            with slot_taken(log):
                tasks = await self.start_tasks(log, range(600))
            await log.close()
            return [task.result().offset for task in tasks]

        offsets = asyncio.run(main(self.async_client()))

        stored = self.values(self.name)
        self.assertEqual([stored[offset] for offset in offsets], list(range(600)))
        self.assertCountEqual(map(len, self.proxy.shared), [256, 256, 88])

    def test_cancelled_append_that_still_waits_is_withdrawn(self):
        async def main(log):
            with slot_taken(log):
                first, cancelled, last = await self.start_tasks(log, [1, 2, 3])
                cancelled.cancel()
                await asyncio.wait([cancelled])
            await asyncio.gather(first, last)

        asyncio.run(main(self.async_client()))

        self.assertCountEqual(self.values(self.name), [1, 3])

    def test_task_gets_the_error_of_its_own_append(self):
        self.log.append(self.name, "first", idempotency_key="2")

        async def main(log):
            with slot_taken(log):
                tasks = await self.start_tasks(log, [1, 2])
            return await asyncio.gather(*tasks, return_exceptions=True)

        ack, error = asyncio.run(main(self.async_client()))

        self.assertEqual(ack.offset, 1)
        self.assertIsInstance(error, Error)
        self.assertEqual(error.code, "key-reused")

    def test_appends_outlive_their_loop_and_their_errors_are_logged(self):
        self.log.append(self.name, "first", idempotency_key="0")
        program = """
import asyncio, sys, oncelog
log = oncelog.AsyncClient(sys.argv[1])
async def main():
    await log.append(sys.argv[2], "known")
    while not log._client._parts.writer._shared.is_open():
        await asyncio.gather(*(log.append(sys.argv[3], 0) for _ in range(8)))
    tasks = [asyncio.create_task(log.append(sys.argv[2], n, idempotency_key=str(n))) for n in range(300)]
    await asyncio.sleep(0)
asyncio.run(main())
"""
        self.proxy.on_shared = lambda: time.sleep(0.1)

        command = [sys.executable, "-c", program, self.proxy.url, self.name, self.warm_up]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True)

        self.assertCountEqual(self.values(self.name), ["first", "known", *range(1, 300)])
        self.assertRegex(ended.stderr, "after its event loop had stopped.*key-reused")


class ContextTest(TasksCase):
    def test_each_kind_of_call_has_the_context_of_its_task(self):
        trace = ContextVar("trace")

        async def transact(log):
            async with log.transaction() as tx:
                tx.send(self.name, 1)

        async def main(log, call):
            trace.set(call)
            await call(log)

        log = self.async_client()
        for call in [
            lambda log: log.append(self.name, 1),
            lambda log: log.append(self.name, "too large to share" * 1000),
            lambda log: log.append_each(self.name, [1], idempotency_key_from="digest"),
            lambda log: anext(log.read(self.name, 0)),
            transact,
        ]:
            with traces_of_requests(trace) as seen:
                asyncio.run(main(log, call))
            self.assertEqual({value for value, _ in seen}, {call})

    def test_shared_request_has_the_context_of_its_first_append_and_a_retry_its_own(self):
        trace = ContextVar("trace")
        self.proxy.on_shared = lambda: "lose"

        async def append(log, value):
            trace.set(value)
            await log.append(self.name, value)

        async def main(log):
            with slot_taken(log):
                tasks = [asyncio.create_task(append(log, value)) for value in ("first", "second")]
                await asyncio.sleep(0)
            await asyncio.gather(*tasks)

        log = self.async_client()
        with traces_of_requests(trace) as seen:
            asyncio.run(main(log))

        carried = [(value, b"first" in body, b"second" in body) for value, body in seen]
        self.assertCountEqual(carried, [("first", True, True), ("first", True, False), ("second", False, True)])


class BurstTest(TasksCase):
    """More appends fail than there are threads to retry them. The clock advances only while a thread pauses."""

    COUNT, LIMIT = 30, 8  # appends; seconds of `give_up_after`
    REFUSAL = 429, {"Retry-After": "1"}, json.dumps(RATE_LIMITED).encode()

    def setUp(self):
        super().setUp()
        self.now, self.last_read = 1000.0, threading.local()
        clock = mock.Mock(monotonic=self.read_clock)
        for name, value in {
            "_async_appends._MAX_RETRYING": 1,
            "_asyncio._MAX_CALLS": 1,
            "_server.pause": self.advance,
            "_server.time": clock,
            "_backlog.time": clock,
            "_shared_appends.time": clock,
        }.items():
            patch = mock.patch(f"oncelog.{name}", value)
            patch.start()
            self.addCleanup(patch.stop)

    def read_clock(self):
        self.last_read.time = now = self.now
        return now

    def advance(self, seconds, _=None):
        """Counts from the time at which the thread has chosen its pause, so that those of two threads overlap."""
        self.now = max(self.now, getattr(self.last_read, "time", self.now) + seconds)

    def burst(self, fate):
        """Yields the results of a burst and its seconds, once with shared requests and once without.

        `fate` gets the seconds since the burst began.
        """

        async def main(log, values):
            with slot_taken(log):
                tasks = await self.start_tasks(log, values)
            return await asyncio.gather(*tasks, return_exceptions=True)

        for shares in True, False:
            self.proxy.on_alone = lambda: None
            log, began = self.async_client(give_up_after=self.LIMIT), self.now
            sharing_of(log)._may_share = shares
            self.proxy.on_shared = self.proxy.on_alone = lambda began=began: fate(self.now - began)

            results = asyncio.run(main(log, [f"{shares} {n}" for n in range(self.COUNT)]))
            yield results, self.now - began

    def test_short_outage_fails_nothing_and_is_waited_out_once(self):
        for results, seconds in self.burst(lambda seconds: self.REFUSAL if seconds < 1 else None):
            self.assertEqual(([result.duplicate for result in results], seconds), ([False] * self.COUNT, 1))

    def test_quota_fails_nothing_although_the_burst_takes_longer_than_the_limit(self):
        used = set()

        def allow_one_a_second(seconds):
            return self.REFUSAL if seconds == 0 or self.now in used else used.add(self.now)

        for results, seconds in self.burst(allow_one_a_second):
            self.assertEqual([result.duplicate for result in results], [False] * self.COUNT)
            self.assertGreater(seconds, self.LIMIT)

    def test_long_outage_fails_all_within_the_limit(self):
        for results, seconds in self.burst(lambda _: self.REFUSAL):
            self.assertEqual({(error.code, error.outcome) for error in results}, {("rate-limited", "unknown")})
            self.assertLessEqual(seconds, self.LIMIT)

    def test_silent_server_costs_no_timeout_for_each_append(self):
        def time_out(_):
            self.advance(30)
            return 504, {}, b"timeout"

        (shared, first), (alone, second) = self.burst(time_out)

        self.assertEqual({error.outcome for error in shared}, {"unknown"})
        self.assertEqual([error.outcome for error in alone], ["unknown"] + ["not-applied"] * (self.COUNT - 1))
        self.assertEqual((first, second), (30, 30))
