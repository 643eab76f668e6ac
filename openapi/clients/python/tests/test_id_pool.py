"""`append` without an idempotency key, which must leave no state for each call on Kafka's brokers.

With ONCELOG_TEST_KAFKA, the tests use a gateway. Otherwise a single server describes its topics as a gateway does.
"""

import logging
import multiprocessing
import os
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any
from unittest import mock
from uuid import uuid4

from intercepts import after, json_of, respond
from test_calls import Case
from test_guarantees import pose_as_gateway

from oncelog import Client, Error, Request, Response
from oncelog._producer.producer_id import NEEDS_NEW_ID
from oncelog._record import partition_of

BROKERS = os.environ.get("ONCELOG_TEST_KAFKA")

Send = Callable[[Request], Response]
Proxy = Callable[[Request, Send], Response]


def is_append(request: Request) -> bool:
    return request.path.endswith("/batches")


def refusal(status: int, code: str, retryable: bool = False) -> Response:
    return respond(status, json={"code": code, "detail": "", "outcome": "not-applied", "retryable": retryable})


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "the condition was not met within 30 seconds"
        time.sleep(0.005)


class IdPoolTest(Case):
    flags = ("--kafka", BROKERS) if BROKERS else ()

    def setUp(self) -> None:
        super().setUp()
        self.name = f"pool-{uuid4().hex}"
        self.appends: list[dict[str, Any]] = []  # the body of each append request, with its idempotency key
        self.set_constant("_MAX_WAIT", 50)  # or calls would use keys on a busy machine

    def set_constant(self, name: str, value: float) -> None:
        patch = mock.patch(f"oncelog._producer.id_pool.{name}", value)
        patch.start()
        self.addCleanup(patch.stop)

    def gateway(self, proxy: Proxy = lambda request, send: send(request), **options: Any) -> Client:
        """Returns a client of a gateway, whose requests go through `proxy`."""

        def intercept(request: Request, send: Send) -> Response:
            if is_append(request):
                self.appends.append({**json_of(request), "key": request.headers.get("Idempotency-Key")})
            return proxy(request, partial(after(pose_as_gateway), send=send))

        return self.client(self.server.url, intercept=intercept, **options)

    def sent(self, field: str) -> list[Any]:
        return [append.get(field) for append in self.appends]

    def test_calls_in_turn_share_one_id(self) -> None:
        topic, log = self.topic(partitions=3), self.gateway()

        acks = [log.append(topic, "same", key=key) for key in "abcabc"]

        self.assertEqual([ack.partition for ack in acks], [partition_of(key, 3) for key in "abcabc"])
        self.assertEqual(self.values(topic), ["same"] * 6)
        self.assertEqual((len(set(self.sent("pid"))), set(self.sent("key"))), (1, {None}))

    def test_concurrent_calls_share_a_few_ids(self) -> None:
        topic, log = self.topic(partitions=2), self.gateway()

        with ThreadPoolExecutor(30) as threads:
            acks = list(threads.map(lambda _: log.append(topic, "same"), range(120)))

        self.assertEqual((len(set(acks)), len(self.values(topic))), (120, 120))
        self.assertLessEqual(len(set(self.sent("pid"))), 8)

    def test_retry_is_a_duplicate(self) -> None:
        def lose_first_response(request: Request, send: Send) -> Response:
            response = send(request)
            return respond(502) if is_append(request) and len(self.appends) == 1 else response

        topic, log = self.topic(), self.gateway(lose_first_response)

        self.assertEqual([log.append(topic, "same") for _ in range(2)], [(0, 0, True), (0, 1, False)])
        self.assertEqual(self.values(topic), ["same"] * 2)

    def test_late_request_of_a_call_that_gave_up_does_not_replace_the_next_call(self) -> None:
        held = []

        def deliver_first_request_late(request: Request, send: Send) -> Response:
            if is_append(request) and not held:
                held.append(request)
                return respond(504)
            if is_append(request):
                send(held[0])
            return send(request)

        topic, log = self.topic(), self.gateway(deliver_first_request_late, give_up_after=0)
        with self.assertRaises(Error) as caught:
            log.append(topic, "same")

        self.assertEqual(caught.exception.outcome, "unknown")
        self.assertEqual([log.append(topic, "same") for _ in range(2)], [(0, 1, False), (0, 2, False)])

    def test_new_id_after_the_last_epoch(self) -> None:
        topic, log = self.topic(), self.gateway()

        with mock.patch("oncelog._producer.id_pool._MAX_EPOCH", 2):
            offsets = [log.append(topic, "same").offset for _ in range(4)]

        self.assertEqual((offsets, self.sent("epoch")), ([0, 1, 2, 3], [0, 1, 2, 0]))

    def test_new_id_after_a_fork(self) -> None:
        topic, log = self.topic(), self.gateway()
        log.append(topic, "same")

        child = multiprocessing.get_context("fork").Process(target=lambda: log.append(topic, "same"))
        child.start()
        child.join()

        self.assertEqual((child.exitcode, log.append(topic, "same")), (0, (0, 2, False)))

    def test_new_id_after_a_restore_from_a_snapshot(self) -> None:
        topic, log = self.topic(), self.gateway()
        log.append(topic, 1)

        with mock.patch("time.time", return_value=time.time() + 60):
            log.append(topic, 2)

        self.assertEqual(len(set(self.sent("pid"))), 2)

    def test_id_that_the_server_does_not_know_is_replaced(self) -> None:
        wrong_ids = [{"pid": 2**51, "epoch": 0}]

        def issue_a_wrong_id(request: Request, send: Send) -> Response:
            is_first_id = request.path == "/producers" and wrong_ids
            return respond(201, json=wrong_ids.pop()) if is_first_id else send(request)

        topic, log = self.topic(), self.gateway(issue_a_wrong_id)

        self.assertEqual([log.append(topic, n).offset for n in range(2)], [0, 1])
        self.assertIsNone(self.sent("key")[-1])

    def test_random_keys_if_no_id_is_issued(self) -> None:
        quota = {"code": "rate-limited", "detail": "used up", "outcome": "not-applied", "retryable": True}
        for refusal in respond(403), respond(429, json=quota, headers={"Retry-After": "60"}):
            refuse = mock.Mock(return_value=refusal)
            topic = self.topic(str(refusal.status))
            log = self.gateway(lambda r, send, refuse=refuse: refuse() if r.path == "/producers" else send(r))

            with self.assertLogs("oncelog", "WARNING") as logs:
                offsets = [log.append(topic, "same").offset for _ in range(3)]

            self.assertEqual((offsets, refuse.call_count, len(logs.output)), ([0, 1, 2], 1, 1))

    def test_waiting_calls_give_up_with_those_in_flight(self) -> None:
        released = threading.Event()

        def hang(request: Request, send: Send) -> Response:
            if is_append(request) and request.path.endswith("/0/batches"):
                released.wait()
                return respond(504)
            return send(request)

        topic, log = self.topic(partitions=2), self.gateway(hang, give_up_after=0)
        with ThreadPoolExecutor(12) as threads:
            calls = [threads.submit(log.append, topic, n, partition=0) for n in range(12)]
            queues = log._parts.writer._id_pool._queues
            while len(self.appends) < 8 or sum(len(queue.waiting) for queue in list(queues.values())) < 4:
                time.sleep(0.01)
            other_partition = log.append(topic, "healthy", partition=1)
            released.set()

        self.assertEqual(other_partition, (1, 0, False))
        self.assertEqual(sorted(call.exception().outcome for call in calls), ["not-applied"] * 4 + ["unknown"] * 8)

    def test_record_that_may_be_stored_is_not_sent_again_with_a_key(self) -> None:
        for code in NEEDS_NEW_ID:

            def refuse_the_retry(request: Request, send: Send, code: str = code) -> Response:
                response = send(request)
                faults = {1: respond(502), 2: refusal(409, code)}
                return faults.get(len(self.appends), response) if is_append(request) else response

            self.appends.clear()
            topic, log = self.topic(code), self.gateway(refuse_the_retry)
            with self.assertCode(code) as caught, mock.patch("oncelog._server.pause"):
                log.append(topic, 1)
            log.append(topic, 2)

            self.assertEqual((caught.exception.outcome, self.values(topic)), ("unknown", [1, 2]), code)
            self.assertEqual(len(set(self.sent("pid"))), 2, f"the id is still used after {code}")

    def test_refused_record_is_not_sent_again_with_a_key(self) -> None:
        log = self.gateway(lambda request, send: refusal(403, "forbidden") if is_append(request) else send(request))

        with self.assertCode("forbidden"):
            log.append(self.topic(), 1)

        self.assertEqual(self.sent("key"), [None])

    def test_key_of_the_caller_is_used(self) -> None:
        topic = self.topic()

        acks = [self.gateway().append(topic, 1, idempotency_key="k") for _ in range(2)]

        self.assertEqual((acks, self.sent("pid")), ([(0, 0, False), (0, 0, True)], [None, None]))

    def test_call_does_not_wait_for_a_slow_id(self) -> None:
        released, id_requests = threading.Event(), []

        def hold_ids(request: Request, send: Send) -> Response:
            if request.path == "/producers":
                id_requests.append(request)
                released.wait(30)
            return send(request)

        topic, log = self.topic(partitions=4), self.gateway(hold_ids)
        with mock.patch("oncelog._producer.id_pool._MAX_WAIT", 0.05), ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda n: log.append(topic, "same", partition=n), range(4)))
        released.set()
        log.append(topic, "same")

        self.assertEqual([key is not None for key in self.sent("key")], [True] * 4 + [False])
        self.assertEqual((len(id_requests), len(self.values(topic))), (1, 5))

    def test_failed_request_for_an_id_is_repeated(self) -> None:
        faults = [respond(502)]
        log = self.gateway(lambda r, send: faults.pop(0) if r.path == "/producers" and faults else send(r))

        log.append(self.topic(), 1)

        self.assertEqual((faults, self.sent("key")), ([], [None]))

    def test_calls_behind_stuck_ones_use_keys_and_take_no_more_ids(self) -> None:
        released = threading.Event()

        def hold_pooled(request: Request, send: Send) -> Response:
            if b'"stuck"' in request.body:
                released.wait(30)
            return send(request)

        topic, log = self.topic(), self.gateway(hold_pooled)
        with ThreadPoolExecutor(12) as threads:
            stuck = threads.map(lambda _: log.append(topic, "stuck"), range(8))
            wait_until(lambda: len(self.appends) == 8)
            self.set_constant("_MAX_WAIT", 0.1)
            offsets = sorted(threads.map(lambda _: log.append(topic, "same").offset, range(4)))
            released.set()

        self.assertEqual((offsets, len(set(stuck))), ([0, 1, 2, 3], 8))
        self.assertEqual((self.sent("pid")[8:], len(log._parts.writer._id_pool._ids)), ([None] * 4, 8))

    def test_pool_grows_further_if_a_healthy_partition_falls_behind(self) -> None:
        permits = threading.Semaphore(0)

        def hold(request: Request, send: Send) -> Response:
            if is_append(request):
                permits.acquire(timeout=60)
            return send(request)

        topic, log = self.topic(), self.gateway(hold)
        queues = log._parts.writer._id_pool._queues
        with ThreadPoolExecutor(12) as threads, mock.patch("oncelog._producer.id_pool.time", wraps=time) as clock:
            acks = threads.map(lambda _: log.append(topic, "same"), range(12))
            wait_until(lambda: len(self.appends) == 8 and [len(queue.waiting) for queue in queues.values()] == [4])
            clock.monotonic = lambda: time.monotonic() + 25  # half of the longest wait
            permits.release()
            wait_until(lambda: len(self.appends) == 12)
            permits.release(11)

        self.assertEqual((len(set(acks)), len(set(self.sent("pid"))), set(self.sent("key"))), (12, 11, {None}))

    def keys_of_a_slow_burst(self, give_up_after: float, id_faults: Sequence[Response] = ()) -> list[bool]:
        """Tells which of six calls use a key if they share one id, and each takes 30 of the 50 seconds of a wait.

        The requests for a second id get `id_faults`, and after those no response.
        """
        self.set_constant("_PAUSE_AFTER_FAILURE", 0)
        self.addCleanup((ended := threading.Event()).set)
        released, elapsed, faults = threading.Event(), 0, list(id_faults)

        def take_time(request: Request, send: Send) -> Response:
            nonlocal elapsed
            if request.path == "/producers" and pool._ids:
                if faults:
                    return faults.pop(0)
                ended.wait()
                return respond(504)
            if is_append(request) and b'"pid"' in request.body:
                released.wait(60)
                elapsed += 30
                end_timed_waits()
            return send(request)

        def end_timed_waits() -> None:
            with pool._lock:
                for call in (calls := waiting()):
                    call.wakeup.notify()
            wait_until(lambda: all(call.wakeup._waiters or call not in waiting() for call in calls))

        def waiting() -> list[Any]:
            with pool._lock:
                return [call for queue in pool._queues.values() for call in queue.waiting]

        topic, log = self.topic(), self.gateway(take_time, give_up_after=give_up_after)
        pool, start = log._parts.writer._id_pool, time.monotonic()
        clock = mock.patch("oncelog._producer.id_pool.time", monotonic=lambda: start + elapsed)
        with clock, ThreadPoolExecutor(6) as threads:
            acks = threads.map(lambda _: log.append(topic, "same"), range(6))
            wait_until(lambda: self.appends and len(waiting()) == 5)
            wait_until(lambda: not faults and (pool._paused_until or not id_faults))
            released.set()

        self.assertEqual(len(set(acks)), 6)
        return [key is not None for key in self.sent("key")]

    def test_calls_keep_waiting_while_appends_succeed(self) -> None:
        self.assertEqual(self.keys_of_a_slow_burst(give_up_after=1000), [False] * 6)

    def test_calls_keep_waiting_if_they_have_no_deadline(self) -> None:
        self.assertEqual(self.keys_of_a_slow_burst(give_up_after=float("inf")), [False] * 6)

    def test_calls_use_keys_near_their_deadline(self) -> None:
        self.assertEqual(self.keys_of_a_slow_burst(give_up_after=115), [False] * 3 + [True] * 3)

    def test_calls_stop_waiting_once_the_quota_of_ids_is_used_up(self) -> None:
        with self.assertLogs("oncelog", "WARNING") as logs:
            keys = self.keys_of_a_slow_burst(1000, [refusal(429, "rate-limited", retryable=True)])

        self.assertEqual((keys, len(logs.output)), ([False] * 2 + [True] * 4, 1))

    def test_calls_keep_waiting_under_a_quota_of_requests(self) -> None:
        throttled = refusal(429, "rate-limited", retryable=True)
        throttled.headers["Retry-After"] = "1"

        self.assertEqual(self.keys_of_a_slow_burst(1000, [throttled]), [False] * 6)

    def test_calls_stop_waiting_if_requests_for_ids_keep_failing(self) -> None:
        faults = [respond(502) for _ in range(3)]

        self.assertEqual(self.keys_of_a_slow_burst(1000, faults), [False] * 2 + [True] * 4)

    def test_calls_keep_waiting_after_one_failed_request_for_an_id(self) -> None:
        self.assertEqual(self.keys_of_a_slow_burst(1000, [respond(502)]), [False] * 6)

    def test_calls_wait_again_once_a_request_for_an_id_has_succeeded(self) -> None:
        id_for_send = respond(200, json={"pid": 1, "epoch": 0})
        responses = [respond(502), respond(502), id_for_send, respond(502)]

        self.assertEqual(self.keys_of_a_slow_burst(1000, responses), [False] * 6)

    def test_pool_leaves_an_id_of_the_quota_for_send(self) -> None:
        quota, used_up = threading.Semaphore(2), threading.Event()

        def limit_ids(request: Request, send: Send) -> Response:
            if request.path == "/producers" and not quota.acquire(blocking=False):
                used_up.set()
                return refusal(429, "rate-limited", retryable=True)
            if is_append(request):
                used_up.wait(30)
            return send(request)

        topic, log = self.topic(), self.gateway(limit_ids, give_up_after=10)
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda n: log.append(topic, n), range(4)))

        self.assertEqual(log.send(topic, 4).result().offset, 4)
        self.assertEqual((len(set(self.sent("pid"))), set(self.sent("key"))), (2, {None}))

    def test_pool_does_not_claim_or_replace_the_name(self) -> None:
        together = threading.Barrier(2)

        def pair(request: Request, send: Send) -> Response:
            if is_append(request):
                together.wait(30)
            return send(request)

        topic, log = self.topic(), self.gateway(pair, producer=self.name)
        running = self.client(self.server.url, producer=self.name)
        running.send(topic, "first").result()
        with ThreadPoolExecutor(2) as threads:
            list(threads.map(lambda n: log.append(topic, n), range(2)))

        running.send(topic, "last").result()  # raises if the pool has fenced this producer
        self.assertEqual(log.place(topic).next_seq, 2)

    def test_log_handler_that_appends_does_not_block_the_call_that_logs(self) -> None:
        self.set_constant("_USUAL_SIZE", 1)
        topic, faults = self.topic(), [respond(503)]
        log = self.gateway(lambda request, send: faults.pop(0) if is_append(request) and faults else send(request))

        with self.assertLogs("oncelog", "WARNING"):  # which restores the logger's handlers
            handler = logging.Handler()
            handler.emit = lambda _: log.append(topic, "logged")
            logging.getLogger("oncelog").addHandler(handler)
            log.append(topic, "record")
            wait_until(lambda: len(self.values(topic)) == 2)

        self.assertEqual((self.values(topic), set(self.sent("key"))), (["record", "logged"], {None}))

    def test_only_a_gateway_gets_a_producer_id(self) -> None:
        topic = self.topic()

        self.log.append(topic, 1)

        producers = self.http.get(f"/topics/{topic}/partitions/0/producers").json()["items"]
        self.assertEqual(len(producers), 1 if BROKERS else 0)
