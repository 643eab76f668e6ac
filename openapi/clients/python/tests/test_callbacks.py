"""Waiting for records inside a future's callback."""

import threading
from concurrent import futures

from test_calls import Case

from oncelog import Client, Error

DEADLOCK = "callback cannot wait"


class CallbackTest(Case):
    def setUp(self):
        super().setUp()
        self.topic(partitions=2)
        self.sender = Client(self.server.url)  # no cleanup closes it, because that would hang after a deadlock
        self.sender.send(self.name, "first").result()

    def send(self, partition=0):
        return self.sender.send(self.name, "value", partition=partition)

    def in_callback(self, call, partition=0):
        """Sends a record whose callback makes the call. Returns a future for what the call returns or raises."""
        outcome = futures.Future()

        def callback(sent):
            try:
                outcome.set_result(call(sent))
            except Exception as error:
                outcome.set_exception(error)

        with self.sender._producer._lock:  # the callback of a record that is already stored would run in this thread
            self.send(partition).add_done_callback(callback)
        return outcome

    def tearDown(self):
        if self.sender._producer._sender.is_idle():
            self.sender._parts.closer.close()

    def test_wait_for_its_own_partition_raises(self):
        waits = {
            "flush": lambda _: self.sender.flush(),
            "close": lambda _: self.sender.close(),
            "close_topic": lambda _: self.sender.close_topic(self.name),
            "result": lambda later: later.result(),
            "result with a timeout": lambda later: later.result(600),
            "exception": lambda later: later.exception(),
        }
        for name, wait in waits.items():
            with self.assertRaisesRegex(RuntimeError, DEADLOCK, msg=name):
                self.in_callback(lambda _, wait=wait: wait(self.send())).result(30)

        self.sender.flush()
        self.assertEqual(len(self.values(self.name)), 1 + 2 * len(waits))

    def test_callback_that_handles_timeouts_goes_on(self):
        def wait(_):
            try:
                return self.send().result(600)
            except futures.TimeoutError as error:
                return str(error)

        self.assertIn(DEADLOCK, self.in_callback(wait).result(30))
        self.sender.flush()

    def test_record_that_waits_for_the_lookup_of_its_topic(self):
        def wait(_):
            self.sender._topics.forget(self.name)
            self.send().result()

        with self.assertRaisesRegex(RuntimeError, DEADLOCK):
            self.in_callback(wait).result(30)

    def test_callbacks_that_wait_for_each_other(self):
        together = threading.Barrier(2)

        def wait_for(partition):
            together.wait(30)
            return self.send(partition).result()

        outcomes = [self.in_callback(lambda _, n=n: wait_for(1 - n), partition=n) for n in range(2)]
        [error] = [error for outcome in outcomes if (error := outcome.exception(30))]
        self.assertIn(DEADLOCK, str(error))

    def test_waits_that_can_end_do_not_raise(self):
        self.assertEqual(self.in_callback(lambda sent: sent.result()).result(30).partition, 0)
        self.assertEqual(self.in_callback(lambda _: self.send(1).result()).result(30).partition, 1)
        self.assertIsInstance(self.in_callback(lambda _: self.send().result(0)).exception(30), futures.TimeoutError)
        self.sender.flush()

        self.in_callback(lambda _: (self.send(1), self.sender.flush())).result(30)
        self.in_callback(lambda _: (self.send(1), self.sender.close())).result(30)
        self.assertRaisesRegex(RuntimeError, "closed", self.send)

    def test_later_record_of_the_same_batch(self):
        """Its future is still pending, although the server has answered."""

        def wait_for_later(partition):
            with self.sender._producer._lock:
                outcome = self.in_callback(lambda _: (later.result(), self.sender.flush())[0], partition)
                later = self.send(partition)
                later.add_done_callback(lambda _: None)
            return outcome

        self.assertEqual(wait_for_later(1).result(30).partition, 1)

        self.log.close_topic(self.name)
        self.assertRaisesRegex(Error, "topic-closed", wait_for_later(1).result, 30)
