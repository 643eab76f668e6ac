"""Threads that wait for the future of a record."""

import threading
from concurrent.futures import Future, ThreadPoolExecutor

from intercepts import before
from test_calls import Case
from test_id_pool import wait_until

from oncelog import Ack, Error
from oncelog._runtime.logs import await_reports


class ResultTest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.topic()
        self.may_send = threading.Event()
        hold_writes = before(lambda request: request.method == "GET" or self.may_send.wait())
        self.sender = self.client(self.server.url, intercept=hold_writes)
        self.threads = self.enterContext(ThreadPoolExecutor(3))
        self.addCleanup(self.may_send.set)

    def wait_in_thread(self, sent: Future[Ack]) -> Future[Ack]:
        """Returns when a thread has begun to wait for the record."""
        result = self.threads.submit(sent.result, 60)
        wait_until(lambda: sent.wakeup)
        return result

    def test_all_threads_that_wait_for_one_record_get_its_result(self) -> None:
        sent = self.sender.send(self.name, "value")
        results = [self.wait_in_thread(sent) for _ in range(3)]
        wait_until(lambda: sent.is_initialized)

        self.may_send.set()

        self.assertEqual([result.result() for result in results], [(0, 0, False)] * 3)

    def test_wait_can_be_repeated_after_a_timeout(self) -> None:
        for first_timeout in (-1, 0, 0.01):
            self.may_send.clear()
            sent = self.sender.send(self.name, "value")
            self.assertRaises(TimeoutError, sent.result, first_timeout)
            self.assertRaises(TimeoutError, sent.exception, 0.01)

            self.may_send.set()

            self.assertIsInstance(sent.result(60), Ack)

    def test_future_that_another_thread_uses_is_done_when_the_wait_ends(self) -> None:
        """The callback of an earlier record in its batch delays the moment at which it is done."""
        may_return = threading.Event()
        self.addCleanup(may_return.set)
        self.sender._topics.get(self.name)  # a `send` that waits for the lookup would let its record leave alone
        with self.sender._producer._lock:
            earlier, sent = self.sender.send(self.name, 1), self.sender.send(self.name, 2)
        earlier.add_done_callback(lambda _: may_return.wait())
        result = self.wait_in_thread(sent)
        self.assertFalse(sent.done())

        self.may_send.set()
        earlier.result(60)
        self.assertRaises(TimeoutError, result.result, 0.1)

        may_return.set()
        self.assertEqual(result.result(), (0, 1, False))
        self.assertTrue(sent.done())

    def test_error_that_a_thread_waits_for_is_not_logged(self) -> None:
        result = self.wait_in_thread(self.sender.send(self.name, "value", headers={"not text": 1}))

        with self.assertNoLogs("oncelog"):
            self.may_send.set()
            self.assertRaises(Error, result.result)
            self.wait_for_reports()

    def test_error_is_logged_after_the_wait_has_timed_out(self) -> None:
        sent = self.sender.send(self.name, "value", headers={"not text": 1})
        self.assertRaises(TimeoutError, sent.result, 0)

        with self.assertLogs("oncelog", "ERROR") as logs:
            self.may_send.set()
            self.wait_for_reports()

        self.assertIn("1 record not stored", logs.output[0])

    def wait_for_reports(self) -> None:
        """Waits for the failure of the record, without a call that would raise it and so keep it out of the log."""
        wait_until(self.sender._producer._sender.threads.is_idle)
        await_reports(60)
        self.assertRaises(Error, self.sender.flush)
