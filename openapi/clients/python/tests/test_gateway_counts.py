"""Through a gateway, a client routes records with a topic's partition count for only a second."""

import threading
from concurrent.futures import wait
from unittest import mock

from intercepts import respond
from test_recreated_topics import KEYS, Gateway, StoppedClockCase, append, send, transact

import oncelog._topics
from oncelog._record import partition_of

KEY = next(key for key in KEYS if partition_of(key, 4) == 3)  # it moves from partition 1 of 2


class TroubledGateway(Gateway):
    """Its lookups can fail or stall."""

    status = None

    def __init__(self):
        self.responds = threading.Event()
        self.responds.set()

    def __call__(self, request, send):
        if request.method == "GET":
            self.responds.wait()
            if self.status:
                return respond(self.status)
        return super().__call__(request, send)


class GatewayCountTest(StoppedClockCase):
    def start(self, write, **options):
        """Returns a client that has written to a topic with two partitions, which then has got four."""
        self.gateway = TroubledGateway()
        topic, log = self.topic(write.__name__, 2), self.client(self.server.url, intercept=self.gateway, **options)
        self.addCleanup(self.gateway.responds.set)
        self.assertEqual(write(log, topic, KEY).partition, 1)

        self.http.patch(f"/topics/{topic}", json={"partitions": 4}).raise_for_status()
        return log, topic

    def await_renewal(self, log):
        for threads in log._parts.producer._router.renewals, log._parts.writer._renewals:
            threads.wait()

    def test_record_waits_for_the_lookup_of_an_expired_count(self):
        for write in send, append, transact:
            with self.subTest(write.__name__), self.waiting_patiently():
                log, topic = self.start(write)
                self.now += 1

                self.assertEqual(write(log, topic, KEY).partition, 3)

    def waiting_patiently(self):
        """Keeps a loaded machine from making a lookup late."""
        return mock.patch("oncelog._topics.wait", lambda futures, _: wait(futures))

    def test_count_is_renewed_in_the_background(self):
        for write in send, transact:
            with self.subTest(write.__name__):
                log, topic = self.start(write)
                self.gateway.responds.clear()
                self.now += 0.6

                self.assertEqual([write(log, topic, KEY).partition for _ in range(3)], [1, 1, 1])
                self.gateway.responds.set()
                self.await_renewal(log)

                self.assertEqual(write(log, topic, KEY).partition, 3)
                self.assertEqual(self.gateway.lookups, 2)

    def test_old_count_is_used_until_a_lookup_succeeds(self):
        for write in send, transact:
            with self.subTest(write.__name__):
                log, topic = self.start(write)
                self.gateway.status = 503
                self.now += 1
                self.assertEqual(write(log, topic, KEY).partition, 1)
                self.await_renewal(log)

                self.gateway.status = None
                self.gateway.responds.clear()
                self.now += 5
                with mock.patch("oncelog._topics.wait", side_effect=AssertionError("it has waited again")):
                    self.assertEqual(write(log, topic, KEY).partition, 1)
                self.gateway.responds.set()
                self.await_renewal(log)

                self.assertEqual(write(log, topic, KEY).partition, 3)

    def test_record_stops_waiting_for_a_stalled_lookup(self):
        for write in send, transact:
            with self.subTest(write.__name__):
                log, topic = self.start(write)
                self.gateway.responds.clear()
                self.now += 1

                self.assertEqual(write(log, topic, KEY).partition, 1)
                self.now += 1
                with mock.patch("oncelog._topics.wait", side_effect=AssertionError("it has waited again")):
                    self.assertEqual(write(log, topic, KEY).partition, 1)

    def test_record_does_not_join_a_waiting_batch_with_an_expired_count(self):
        log, topic = self.start(send)

        with self.waiting_patiently(), mock.patch("oncelog._producer.producer.time", oncelog._topics.time):
            with log._parts.producer._lock:  # no batch can leave meanwhile
                before = log.send(topic, 1, key=KEY)
                self.now += 1
                after = log.send(topic, 2, key=KEY)
            log.flush()

        self.assertEqual([before.result().partition, after.result().partition], [1, 3])

    def test_only_records_that_depend_on_the_count_renew_it(self):
        log, topic = self.start(send)
        self.now += 5

        log.send(topic, 1)
        log.send(topic, 1, key=KEY, partition=0)
        log.append(topic, 1, key=next(key for key in KEYS if partition_of(key, 4) == 0), idempotency_key="event")
        log.flush()
        self.await_renewal(log)

        self.assertEqual(self.gateway.lookups, 1)

    def test_resumed_input_keeps_its_count(self):
        log, topic = self.start(send, producer=self.name, resume=True)
        self.now += 5

        self.assertEqual(send(log, topic, KEY).partition, 1)
