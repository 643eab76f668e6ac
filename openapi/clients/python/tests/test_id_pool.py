"""`append` without an idempotency key, which must leave no state for each call on Kafka's brokers.

With ONCELOG_TEST_KAFKA, the tests use a gateway. Otherwise a single server describes its topics as a gateway does.
"""

import json
import multiprocessing
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock
from uuid import uuid4

import httpx
from test_calls import Case

from oncelog import Client, Error
from oncelog._record import partition_of

BROKERS = os.environ.get("ONCELOG_TEST_KAFKA")

Send = Callable[[httpx.Request], httpx.Response]
Proxy = Callable[[httpx.Request, Send], httpx.Response]


def is_append(request: httpx.Request) -> bool:
    return request.url.path.endswith("/batches")


class IdPoolTest(Case):
    flags = ("--kafka", BROKERS) if BROKERS else ()

    def setUp(self) -> None:
        super().setUp()
        self.name = f"pool-{uuid4().hex}"
        self.appends: list[dict[str, Any]] = []  # the body of each append request, with its idempotency key

    def gateway(self, proxy: Proxy = lambda request, send: send(request), **options: Any) -> Client:
        """Returns a client of a gateway, whose requests go through `proxy`."""

        def send(request: httpx.Request) -> httpx.Response:
            with httpx.HTTPTransport(verify=False) as transport:
                response = transport.handle_request(request)
                body = json.loads(response.read())
            body.pop("createdAt", None)
            return httpx.Response(response.status_code, json=body)

        def handle(request: httpx.Request) -> httpx.Response:
            if is_append(request):
                self.appends.append({**json.loads(request.content), "key": request.headers.get("Idempotency-Key")})
            return proxy(request, send)

        return self.client(self.server.url, transport=httpx.MockTransport(handle), **options)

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
        def lose_first_response(request: httpx.Request, send: Send) -> httpx.Response:
            response = send(request)
            return httpx.Response(502) if is_append(request) and len(self.appends) == 1 else response

        topic, log = self.topic(), self.gateway(lose_first_response)

        self.assertEqual([log.append(topic, "same") for _ in range(2)], [(0, 0, True), (0, 1, False)])
        self.assertEqual(self.values(topic), ["same"] * 2)

    def test_late_request_of_a_call_that_gave_up_does_not_replace_the_next_call(self) -> None:
        held = []

        def deliver_first_request_late(request: httpx.Request, send: Send) -> httpx.Response:
            if is_append(request) and not held:
                held.append(request)
                return httpx.Response(504)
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

        with mock.patch("oncelog._id_pool._MAX_EPOCH", 2):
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

        def issue_a_wrong_id(request: httpx.Request, send: Send) -> httpx.Response:
            is_first_id = request.url.path == "/producers" and wrong_ids
            return httpx.Response(201, json=wrong_ids.pop()) if is_first_id else send(request)

        topic, log = self.topic(), self.gateway(issue_a_wrong_id)

        self.assertEqual([log.append(topic, n).offset for n in range(2)], [0, 1])
        self.assertIsNone(self.sent("key")[-1])

    def test_random_keys_if_no_id_is_issued(self) -> None:
        quota = {"code": "rate-limited", "detail": "used up", "outcome": "not-applied", "retryable": True}
        for refusal in httpx.Response(403), httpx.Response(429, json=quota, headers={"Retry-After": "60"}):
            refuse = mock.Mock(return_value=refusal)
            topic = self.topic(str(refusal.status_code))
            log = self.gateway(lambda r, send, refuse=refuse: refuse() if r.url.path == "/producers" else send(r))

            with self.assertLogs("oncelog", "WARNING") as logs:
                offsets = [log.append(topic, "same").offset for _ in range(3)]

            self.assertEqual((offsets, refuse.call_count, len(logs.output)), ([0, 1, 2], 1, 1))

    def test_waiting_calls_give_up_with_those_in_flight(self) -> None:
        released = threading.Event()

        def hang(request: httpx.Request, send: Send) -> httpx.Response:
            if is_append(request) and request.url.path.endswith("/0/batches"):
                released.wait()
                return httpx.Response(504)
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

    def test_only_a_gateway_gets_a_producer_id(self) -> None:
        topic = self.topic()

        self.log.append(topic, 1)

        producers = httpx.get(f"{self.server.url}/topics/{topic}/partitions/0/producers").json()["items"]
        self.assertEqual(len(producers), 1 if BROKERS else 0)
