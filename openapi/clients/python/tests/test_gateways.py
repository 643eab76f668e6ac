"""What only a gateway needs to know or says: the age of a retry, and that a duplicate was not compared."""

import pickle
import time
from contextlib import suppress
from unittest import mock

import test_combining
from intercepts import after, json_of, lost, refused, respond
from test_calls import Case
from test_guarantees import pose_as_gateway

from oncelog import Error

AGE, DAY = "Oncelog-Retry-Age", 86_400
EXPIRED = respond(409, json={"code": "producer-expired", "detail": "", "outcome": "not-applied"})
NOT_READY = respond(503, json={"code": "not-ready", "detail": "", "outcome": "not-applied", "retryable": True})
WRITES = {"send": lambda log, topic: log.send(topic, 1).result(), "append": lambda log, topic: log.append(topic, 1)}


class SuspendedClock:
    """Only the wall clock advances, as while a machine is suspended."""

    def __init__(self, test):
        self.now = time.time()
        patch = mock.patch("oncelog._first_send.time", time=lambda: self.now, monotonic=lambda: 0)
        patch.start()
        test.addCleanup(patch.stop)


class RetryAgeTest(Case):
    def setUp(self):
        super().setUp()
        self.clock, self.faults, self.ages = SuspendedClock(self), [], []
        self.gateway = self.client(self.server.url, intercept=self.intercept)

    def intercept(self, request, send):
        """Each fault of a batch takes a day."""
        if request.path.endswith("/batches"):
            self.ages.append(request.headers.get(AGE))
            if self.faults:
                self.clock.now += DAY
                return mock.Mock(side_effect=[self.faults.pop(0)])()
        return after(pose_as_gateway)(request, send)

    def ages_of(self, write, topic, *faults):
        self.faults, self.ages = list(faults), []
        write(self.gateway, topic)
        return self.ages

    def test_retries_of_a_first_batch_count_from_its_first_send(self):
        for name, write in WRITES.items():
            ages = self.ages_of(write, self.topic(name), lost(), NOT_READY)

            self.assertEqual(ages, [None, f"{DAY}000", f"{2 * DAY}000"], name)

    def test_attempt_without_a_connection_is_no_send(self):
        for name, write in WRITES.items():
            self.assertEqual(self.ages_of(write, self.topic(name), refused(), lost()), [None, None, f"{DAY}000"], name)

    def test_later_batch_has_no_age(self):
        self.ages_of(WRITES["send"], topic := self.topic())

        self.assertEqual(self.ages_of(WRITES["send"], topic, lost()), [None, None])

    def test_old_retry_fails_if_its_producer_is_forgotten_and_the_next_record_starts_afresh(self):
        for name, write in WRITES.items():
            with self.assertCode("producer-expired") as raised:
                self.ages_of(write, topic := self.topic(name), NOT_READY, EXPIRED)
            with suppress(Error):
                self.gateway.flush()

            self.assertEqual((raised.exception.outcome, self.values(topic)), ("unknown", []), name)
            self.assertEqual(self.ages_of(write, topic), [None])


class CombinedRetryAgeTest(test_combining.Intercepted):
    def test_combined_request_counts_as_the_first_send(self):
        def lose_after_a_day(_):
            clock.now += DAY
            raise lost()

        self.patch("oncelog._producer.combiner._MIN_BUSY_QUEUES", 1)
        clock, log = SuspendedClock(self), self.warm_client(topic := self.topic(partitions=4))
        self.on_combined = lose_after_a_day

        self.assertEqual(test_combining.outcomes(self.burst(log, topic)), ["stored"] * 4)

        ages = {(json_of(request)["baseSeq"], request.headers.get(AGE)) for request in self.alone}
        self.assertEqual(ages, {(0, f"{DAY}000"), (1, None)})


class UncomparedTest(Case):
    def acks_of_each_write(self, log, topic):
        with log.transaction() as tx:
            tx.send(topic, 1)
        return [log.send(topic, 1).result(), log.append(topic, 1), *tx.acks]

    def test_acknowledgements_pass_it_on_and_keep_their_three_fields(self):
        def mark(_, response):
            response.body = response.body.replace(b'"baseOffset"', b'"uncompared":1,"baseOffset"')

        compared = self.acks_of_each_write(self.log, self.topic("a"))
        uncompared = self.acks_of_each_write(self.client(self.server.url, intercept=after(mark)), self.topic("b"))

        flags = [ack.uncompared for ack in pickle.loads(pickle.dumps(compared + uncompared))]
        self.assertEqual((flags, uncompared), ([False] * 3 + [True] * 3, compared))
