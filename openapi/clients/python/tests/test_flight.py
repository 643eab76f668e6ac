"""Several batches in flight, while the network loses, repeats or delays some of them.

Whatever happens, each record is stored once and in order, or fails with an error whose outcome is true.
"""

import threading
import time
from contextlib import suppress
from unittest import mock

from intercepts import json_of, lost, respond
from test_calls import Case

from oncelog import Client, Error, Request, Response
from oncelog._transport.messages import NoResponse

BATCH = 3  # records


class Network:
    """Gives each batch to `fate(network, request, batch)`, which returns the answer or raises."""

    def __init__(self, fate):
        self.fate, self.open, self.delayed = fate, threading.Event(), []

    def __call__(self, request, send):
        self.deliver = send
        if not request.path.endswith("/batches"):
            self.open.wait(60)  # until all records are queued, so that the batches are full
            return self.deliver(request)
        return self.fate(self, request, json_of(request))

    def deliver_delayed(self):
        while self.delayed:
            with suppress(NoResponse, IndexError):
                self.deliver(self.delayed.pop(0))


def lose():
    raise lost()


def refusal(status: int, code: str, retry_after: int = 0) -> Response:
    problem = {"code": code, "detail": "", "outcome": "not-applied", "retryable": status == 503}
    return respond(status, json=problem, headers={"Retry-After": str(retry_after)})


class FlightTest(Case):
    def setUp(self):
        super().setUp()
        for name, value in {
            "_producer.partition_queue._MAX_BATCH": BATCH,
            "_producer.router._LOOKUP_WAIT": 0,
            "_server.pause": lambda seconds, _: time.sleep(seconds / 50),
        }.items():
            patch = mock.patch(f"oncelog.{name}", value)
            patch.start()
            self.addCleanup(patch.stop)

    def send(self, topic, fate, count, bad=(), **options):
        """Sends the numbers below `count`. Returns the client, its network, and the records' futures."""
        network = Network(fate)
        log = Client(self.server.url, intercept=network, **options)
        self.addCleanup(log.close)
        headers = dict.fromkeys(bad, {"no text": 1})
        sent = [log.send(topic, n, partition=0, headers=headers.get(n)) for n in range(count)]
        network.open.set()
        with suppress(Error):
            log.flush()
        return log, network, sent

    def check(self, topic, sent):
        """Holds the log against what the futures say. Returns the numbers that are stored."""
        records = list(self.log.read_topic(topic))
        values = [record.value for record in records]
        self.assertEqual(values, sorted(set(values)), "records are stored twice or out of order")
        offsets = {record.value: record.offset for record in records}
        for n, one in enumerate(sent):
            if error := one.exception():
                self.assertIn(error.outcome, ["unknown"] if n in offsets else ["unknown", "not-applied"], (n, error))
            else:
                self.assertIn(n, offsets, "an acknowledged record is missing")
                self.assertIn(one.result().offset, (offsets[n], None), n)
        return sorted(offsets)

    def expire(self, topic, batch):
        self.http.delete(f"/topics/{topic}/partitions/0/producers/{batch['pid']}")

    def test_five_in_flight_and_no_more(self):
        """The first answer is held until the four batches behind it are stored."""
        together, answered, seen = threading.Barrier(5), threading.Semaphore(0), []

        def fate(network, request, batch):
            seen.append(number := batch["baseSeq"] // BATCH)
            if number < 5 and seen.count(number) == 1:
                together.wait(60)
            answer = network.deliver(request)
            if number == 0:
                for _ in range(4):
                    answered.acquire(timeout=60)
                seen.append("first answer")
            answered.release()
            return answer

        sent = self.send(topic := self.topic(), fate, 10 * BATCH)[2]
        self.assertEqual(self.check(topic, sent), list(range(10 * BATCH)))
        self.assertCountEqual(seen[: seen.index("first answer")], range(5))

    def test_retries_go_one_at_a_time_and_in_order(self):
        together, seen = threading.Barrier(5), []

        def fate(network, request, batch):
            seen.append(batch["baseSeq"] // BATCH)
            if seen.count(batch["baseSeq"] // BATCH) == 1 and batch["baseSeq"] < 5 * BATCH:
                together.wait(60), lose()
            return network.deliver(request)

        sent = self.send(topic := self.topic(), fate, 6 * BATCH)[2]
        self.assertEqual((self.check(topic, sent), seen[5:]), (list(range(6 * BATCH)), [0, 1, 2, 3, 4, 5]))

    def test_batches_that_are_given_up_cannot_arrive_after_later_ones(self):
        together = threading.Barrier(5)

        def fate(network, request, batch):
            if batch["records"][0]["value"] < 5 * BATCH:
                network.delayed.append(request), together.wait(60), lose()
            return network.deliver(request)

        _, network, sent = self.send(topic := self.topic(), fate, 7 * BATCH, give_up_after=0)
        network.deliver_delayed()
        self.assertEqual({one.exception().outcome for one in sent[: 5 * BATCH]}, {"unknown"})
        self.assertEqual(self.check(topic, sent)[0], 5 * BATCH)

    def test_batches_behind_one_that_is_given_up_are_not_stored_twice(self):
        def fate(network, request, batch):
            answer = network.deliver(request)
            return lose() if batch["records"][0]["value"] == 0 else answer

        for name in (None, "given-up"):
            sent = self.send(topic := self.topic(str(name)), fate, 7 * BATCH, give_up_after=0, producer=name)[2]
            self.assertEqual(sent[0].exception().outcome, "unknown")
            self.assertEqual(max(self.check(topic, sent)) >= 5 * BATCH, not name)

    def test_copies_of_refused_requests_arrive_after_the_client_has_given_up(self) -> None:
        together = threading.Barrier(2)

        def fate(network: Network, request: Request, batch: dict[str, int]) -> Response:
            if batch["epoch"] == 0:  # the first two batches, which are in flight together
                network.delayed.append(request)
                together.wait(60)
            return refusal(503, "not-ready", retry_after=3600)

        _, network, sent = self.send(topic := self.topic(), fate, 3 * BATCH)
        network.delayed.sort(key=lambda request: json_of(request)["baseSeq"])
        network.deliver_delayed()
        self.assertEqual(self.check(topic, sent), list(range(2 * BATCH)))

    def test_outcome_of_a_final_error_after_a_retryable_refusal(self) -> None:
        topic = self.topic()
        for last, outcome in [
            (NoResponse("a proxy forbids it", may_be_sent=False, retryable=False), "unknown"),
            (refusal(403, "forbidden"), "unknown"),
            (refusal(422, "invalid-argument"), "not-applied"),
        ]:
            sent = self.send(topic, mock.Mock(side_effect=[refusal(503, "not-ready"), last]), 1)[2]
            self.assertEqual(sent[0].exception().outcome, outcome, last)

    def test_bad_record_among_batches_in_flight(self):
        """Copies of all requests arrive late, when their numbers could belong to other records."""

        def fate(network, request, batch):
            network.deliver_delayed(), network.delayed.append(request)
            return network.deliver(request)

        for name, stored in (None, [*range(3), *range(6, 30)]), ("bad-record", [0, 1, 2]):
            _, network, sent = self.send(topic := self.topic(str(name)), fate, 30, bad={3, 4, 5}, producer=name)
            network.deliver_delayed()
            self.assertEqual(self.check(topic, sent), stored)
            self.assertEqual([n for n, one in enumerate(sent) if not one.exception()], stored)

    def test_batches_that_are_too_large_are_split_in_place(self):
        def fate(network, request, batch):
            if batch["baseSeq"] % 2 and len(batch["records"]) == BATCH:
                return respond(413, json={"code": "too-large", "detail": "", "outcome": "not-applied"})
            return network.deliver(request)

        for name in (None, "split"):
            sent = self.send(topic := self.topic(str(name)), fate, 6 * BATCH, producer=name)[2]
            self.assertEqual([one.result().offset for one in sent], self.check(topic, sent))

    def test_producer_expires_before_the_retry(self):
        def fate(network, request, batch):
            answer = network.deliver(request)
            if answer.status == 200:
                self.expire(topic, batch), lose()
            return answer

        sent = self.send(topic := self.topic(), fate, BATCH)[2]
        self.assertEqual((sent[0].result(), self.check(topic, sent)), ((0, None, True), [0, 1, 2]))
