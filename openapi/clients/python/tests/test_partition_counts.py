"""A topic gets another number of partitions while a client is writing to it."""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import product
from typing import Any
from unittest import mock

from intercepts import after, before, json_of, lost, respond
from test_calls import Case
from test_recreated_topics import Gateway

from oncelog import Client, Error, Record, Request, Response, Transaction
from oncelog._record import partition_of

KEYS = [f"key {n}" for n in range(40)]
NOT_READY = {"code": "not-ready", "detail": "partitions were added", "outcome": "not-applied", "retryable": True}


def is_batch(request: Request) -> bool:
    return request.path.endswith("/batches")


@contextmanager
def in_one_batch(log: Client) -> Iterator[None]:
    """Keeps the client from sending before the block ends."""
    with log._producer._lock:
        yield


class PartitionCountTest(Case):
    def warm_client(self, topic: str, **options: Any) -> Client:
        log = self.client(self.server.url, **options)
        for key in KEYS:
            log.send(topic, "earlier", key=key)
        log.flush()
        return log

    def grow(self, topic: str, partitions: int) -> None:
        self.http.patch(f"/topics/{topic}", json={"partitions": partitions}).raise_for_status()

    def create_again(self, topic: str, partitions: int) -> None:
        self.log.delete_topic(topic)
        self.log.create_topic(topic, partitions)

    def assert_stored(self, topic: str, partitions: int, values: list[int]) -> None:
        """Checks that each key has these values, in order, in its partition."""
        stored = defaultdict(list)
        for record in self.log.read_topic(topic):
            if record.value != "earlier":
                stored[record.key].append((record.partition, record.value))
        self.assertEqual(stored, {key: [(partition_of(key, partitions), n) for n in values] for key in KEYS})

    def test_sends_follow_the_new_count(self) -> None:
        changes = (self.grow, 4, 7), (self.grow, 1, 2), (self.create_again, 4, 7), (self.create_again, 16, 3)
        for (change, old, new), batch_size in product(changes, (3, 2500)):
            small_batches = mock.patch("oncelog._producer.partition_queue._MAX_BATCH", batch_size)
            with self.subTest(change.__name__, old=old, new=new, batch_size=batch_size), small_batches:
                topic = self.topic(f"{change.__name__}-{old}-{batch_size}", old)
                log = self.warm_client(topic)
                change(topic, new)

                sent = [(key, log.send(topic, n, key=key)) for n in range(10) for key in KEYS]
                log.flush()

                self.assert_stored(topic, new, list(range(10)))
                self.assertEqual([f.result().partition for _, f in sent], [partition_of(key, new) for key, _ in sent])

    def test_combined_request_has_the_count(self) -> None:
        topic = self.topic(partitions=16)
        log = self.warm_client(topic)
        log._producer._sender._combiner._route._is_reachable = True
        log._producer._sender.drain()
        self.grow(topic, 17)

        with mock.patch("oncelog._producer.combiner._MIN_BUSY_QUEUES", 1), in_one_batch(log):
            for key in KEYS:
                log.send(topic, 0, key=key)
        log.flush()

        self.assert_stored(topic, 17, [0])

    def test_transaction_follows_the_new_count(self) -> None:
        for change, new in (self.grow, 7), (self.create_again, 3):
            topic = self.topic(change.__name__, 4)
            log = self.warm_client(topic)
            change(topic, new)

            with log.transaction() as tx:
                for key in KEYS:
                    tx.send(topic, 0, key=key)

            self.assert_stored(topic, new, [0])
            self.assertEqual([ack.partition for ack in tx.acks], [partition_of(key, new) for key in KEYS])

    def test_transaction_that_may_be_stored_says_so_after_it_is_routed_again(self) -> None:
        kept, shrunk, is_lost = self.topic("kept"), self.topic("shrunk", 2), False

        def lose_first_response(request: Request, send: Callable[[Request], Response]) -> Response:
            nonlocal is_lost
            response = send(request)
            if is_lost or request.path != "/transactions":
                return response

            is_lost = True
            self.create_again(shrunk, 1)
            raise lost()

        log = self.warm_client(shrunk, intercept=lose_first_response)
        with self.assertRaises(Error) as raised, log.transaction() as tx:
            tx.send(kept, 0)
            for key in KEYS:
                tx.send(shrunk, 0, key=key)

        self.assertEqual(raised.exception.outcome, "unknown")
        self.assertEqual([record.value for record in self.log.read_topic(kept)], [0])

    def test_new_count_waits_for_a_batch_that_the_old_one_has_routed(self) -> None:
        topic, is_slow, in_flight, may_go_on = self.topic(partitions=2), False, threading.Event(), threading.Event()

        def delay_partition_0(request: Request) -> None:
            if is_slow and request.path.endswith("/0/batches"):
                in_flight.set()
                may_go_on.wait(60)

        log = self.warm_client(topic, intercept=before(delay_partition_0))
        self.grow(topic, 5)
        is_slow = True
        with in_one_batch(log):
            sent = [log.send(topic, 0, key=key) for key in KEYS]
        in_flight.wait(60)

        log._topics.forget(topic)  # so that the next records know the new count
        sent += [log.send(topic, 1, key=key) for key in KEYS]
        self.assertRaises(TimeoutError, sent[-1].result, 0.3)
        self.assertFalse(any(future.done() for future in sent))
        may_go_on.set()
        log.flush()

        self.assert_stored(topic, 5, [0, 1])

    def test_stored_batch_is_not_routed_again(self) -> None:
        topic, loses_response = self.topic(partitions=1), False

        def grow_and_lose_response(request: Request, send: Callable[[Request], Response]) -> Response:
            nonlocal loses_response
            response = send(request)
            if loses_response and is_batch(request):
                loses_response = False
                self.grow(topic, 5)
                raise lost()
            return response

        log = self.warm_client(topic, intercept=grow_and_lose_response)
        loses_response = True
        with in_one_batch(log):
            for key in KEYS:
                log.send(topic, 0, key=key)
        log.flush()

        self.assert_stored(topic, 1, [0])

    def test_records_with_a_chosen_partition_keep_it_and_their_order(self) -> None:
        topic = self.topic(partitions=1)
        with mock.patch("oncelog._producer.partition_queue._MAX_BATCH", 2):
            log = self.warm_client(topic)
        self.grow(topic, 5)

        with in_one_batch(log):
            routed = log.send(topic, "earlier", key=KEYS[0])
            for n in range(20):
                log.send(topic, n, partition=0)
        log.flush()

        self.assertEqual(routed.result().partition, partition_of(KEYS[0], 5))
        self.assertEqual([r.value for r in self.log.read(topic, 0) if r.value != "earlier"], list(range(20)))

    def test_merged_partitions_keep_the_order_of_the_calls(self) -> None:
        topic = self.topic(partitions=4)
        log = self.warm_client(topic)
        self.create_again(topic, 1)

        with in_one_batch(log):
            for n in range(40):
                log.send(topic, n)
        log.flush()

        self.assertEqual(self.values(topic), list(range(40)))

    def test_stale_lookup_causes_no_endless_loop(self) -> None:
        topic = self.topic(partitions=2)
        stale = self.log.describe_topic(topic)

        def answer_from_cache(request: Request, send: Callable[[Request], Response]) -> Response:
            return respond(200, json=stale) if request.method == "GET" else send(request)

        log = self.warm_client(topic, intercept=answer_from_cache)
        self.grow(topic, 3)

        log.send(topic, 0, key=KEYS[0])
        with self.assertCode("offset-mismatch"):
            log.flush()
        with self.assertCode("offset-mismatch"), log.transaction() as tx:
            tx.send(topic, 0, key=KEYS[0])

    def test_callback_that_would_deadlock_with_the_new_count_gets_an_error(self) -> None:
        topic, errors = self.topic(partitions=2), []
        with mock.patch("oncelog._producer.partition_queue._MAX_BATCH", 1):
            log = self.warm_client(topic)

        def wait_for_another_partition(_: object) -> None:
            self.grow(topic, 3)
            log._topics.forget(topic)
            try:
                log.send(topic, "held back", partition=1).result()
            except RuntimeError as error:
                errors.append(error)

        def queue_behind_callback(_: object) -> None:
            log.send(topic, "behind the callback", partition=0)

        with in_one_batch(log):
            first = log.send(topic, "first", partition=0)
            first.add_done_callback(queue_behind_callback)
            first.add_done_callback(wait_for_another_partition)
        log.close()

        self.assertEqual(len(errors), 1)
        self.assertLessEqual({"behind the callback", "held back"}, set(self.values(topic)))

    def test_which_writes_say_their_count(self) -> None:
        topic = self.topic(partitions=3)

        def counts_of(intercept: Any, partition: int | None = None, **options: Any) -> list[object]:
            counts = []

            def note(request: Request, send: Callable[[Request], Response]) -> Response:
                if is_batch(request):
                    counts.append(request.headers.get("Prefer"))
                elif request.path == "/transactions":
                    counts.append(json_of(request)["appends"][0].get("partitionCount"))
                return intercept(request, send)

            log = self.client(self.server.url, intercept=note, **options)
            log.send(topic, 0, partition=partition).result()
            with log.transaction() as tx:
                tx.send(topic, 0, partition=partition)
            return counts

        server = before(id)
        self.assertEqual(counts_of(server), ["partition-count=3", 3])
        self.assertEqual(counts_of(server, producer=self.name), [None, 3])
        self.assertEqual(counts_of(server, partition=1), [None, None])
        self.assertEqual(counts_of(Gateway()), [None, None])

    def test_follower_without_a_partition_fails_after_a_growth(self) -> None:
        topic, requests = self.topic(values=[0]), list[Request]()
        log = self.client(self.server.url, intercept=before(requests.append))
        follower, of_partition_0 = log.read(topic, follow=True), self.log.read(topic, 0, follow=True)
        for n in range(3):
            self.assertEqual([next(follower).value, next(of_partition_0).value], [n, n])
            self.log.append(topic, n + 1)
        self.assertEqual(sum(request.path == f"/topics/{topic}" for request in requests), 1)

        self.grow(topic, 4)
        self.log.close_topic(topic)

        with self.assertRaisesRegex(ValueError, "has 4 partitions; say which one to read"):
            list(follower)
        self.assertEqual([record.value for record in of_partition_0], [3])

    def test_transform_outgrows_one_transaction_without_a_refusal(self) -> None:
        """The server would refuse a transaction with too many partitions, and so fail its health check."""
        source, topic, codes = self.topic("-in", values=range(300)), self.topic(partitions=64), set[str]()
        self.log.close_topic(source)
        log = self.warm_client(topic, intercept=after(lambda _, response: codes.add(json_of(response).get("code"))))
        self.grow(topic, 256)

        def handle_with_many_keys(record: Record, tx: Transaction) -> None:
            for n in range(5):
                tx.send(topic, record.value, key=f"{record.value}.{n}")

        log.transform(source, "c", handle_with_many_keys)

        self.assertEqual(len(self.values(topic)), len(KEYS) + 1500)
        self.assertEqual(codes, {None, "offset-mismatch"})

    def test_write_is_repeated_if_a_growth_has_overtaken_it(self) -> None:
        topic, writes = self.topic(partitions=2), list[tuple[str, object, bytes]]()

        def refuse_first_attempts(request: Request, send: Callable[[Request], Response]) -> Response:
            if request.method != "POST":
                return send(request)
            writes.append((request.target, request.headers.get("Idempotency-Key"), request.body))
            return respond(503, json=NOT_READY) if len(writes) % 2 else send(request)

        log = self.client(self.server.url, intercept=refuse_first_attempts)
        log.append(topic, 0, key="a")
        log.append_each(topic, [1, 2], idempotency_key_from="digest", key="a")

        self.assertEqual(writes[0::2], writes[1::2])
        self.assertEqual(self.values(topic), [0, 1, 2])
