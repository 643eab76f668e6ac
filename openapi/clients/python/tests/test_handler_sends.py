"""A worker commits a record only after the records that its handler has passed to `send` are stored."""

import asyncio
import itertools
import logging
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import suppress
from contextvars import copy_context
from unittest import mock

import test_concurrency
from test_handlers import CONCURRENT, SERIAL, TRANSFORM, WORKERS

from oncelog import AsyncClient, Client, Error
from oncelog._handler_sends import current_sends
from oncelog._worker import job

TOO_LARGE = "x" * 2000


class Case(test_concurrency.Case):
    def setUp(self):
        super().setUp()
        self.out, self.suffixes = self.topic("out", max_batch_bytes=1000), map(str, itertools.count())
        self.writer = Client(self.server.url)
        self.addCleanup(self.close_writer)

        logging.disable(logging.ERROR)
        self.addCleanup(logging.disable, logging.NOTSET)

    def close_writer(self):
        with suppress(Error):  # it raises the errors of the records that the test has made fail
            self.writer.close()

    def closed_topic(self, count=3):
        topic = self.topic(next(self.suffixes), values=range(count))
        self.log.close_topic(topic)
        return topic

    def run_worker(self, topic, handler, on_loop=False, kind=("work", 1), **options):
        method, concurrency = kind
        options |= {"concurrency": concurrency, "stop": self.stop}

        async def run_on_loop():
            async with AsyncClient(self.server.url) as log:
                await getattr(log, method)(topic, "c", handler, **options)

        if on_loop:
            asyncio.run(run_on_loop())
        else:
            getattr(self.log, method)(topic, "c", handler, **options)

    def dead_letters(self, handler, *worker):
        """Handles three records, with one attempt each. Returns the values of those that have failed."""
        dead = self.topic(next(self.suffixes))
        self.run_worker(self.closed_topic(), handler, *worker, dead_letter_topic=dead, max_attempts=1)
        return sorted(self.values(dead))

    def held_writer(self):
        """Returns a client whose records wait until the returned event is set."""
        released = threading.Event()

        def hold(request, pass_on):
            if request.path.endswith("/batches"):
                released.wait(60)
            return pass_on()

        writer = self.intercepted(hold)
        self.addCleanup(released.set)
        return writer, released


class FailureTest(Case):
    def send(self, record):
        """Sends a result, which the server refuses for the second record."""
        return self.writer.send(self.out, TOO_LARGE if record.value == 1 else record.value)

    def test_unchecked_failure_fails_only_its_own_call(self):
        handlers = {
            "ignored": lambda record, *_: self.send(record) and None,
            "returned": lambda record, *_: self.send(record),
            "waited for, but not checked": lambda record, *_: wait([self.send(record)]),
        }
        for (name, handler), worker in itertools.product(handlers.items(), WORKERS):
            with self.subTest(name, worker=worker):
                self.assertEqual(self.dead_letters(handler, *worker), [1])

    def test_handler_may_skip_a_failure_that_it_has_seen(self):
        def catch_result(record):
            with suppress(Error):
                self.send(record).result()

        def catch_flush(record):
            self.send(record)
            with suppress(Error):
                self.writer.flush()

        def leave_to_callback(record):
            self.send(record).add_done_callback(lambda _: None)

        for handler in catch_result, catch_flush, leave_to_callback:
            with self.subTest(handler.__name__):
                self.assertEqual(self.dead_letters(handler), [])

    def test_flush_of_another_client_excuses_no_failure(self):
        def handle(record):
            wait([self.send(record)])
            self.log.send(self.out, TOO_LARGE)
            with suppress(Error):
                self.log.flush()

        self.assertEqual(self.dead_letters(handle), [1])

    def test_failed_send_counts_before_the_exception_of_a_later_call(self):
        writer, released = self.held_writer()
        failures = [ValueError("this call comes too early")]

        def handle(record):
            if record.value == 0:
                writer.send(self.out, TOO_LARGE)
            elif failures:
                released.set()
                raise failures.pop()

        self.assertEqual(self.dead_letters(handle), [0])
        self.assertRaises(Error, writer.flush)

    def test_later_call_without_sends_does_not_commit_a_call_whose_send_is_pending(self):
        writer, released = self.held_writer()

        def handle(record):
            if record.value == 0:
                writer.send(self.out, TOO_LARGE)
            elif record.value == 2:
                released.set()

        with mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600):
            self.assertEqual(self.dead_letters(handle), [0])
        self.assertRaises(Error, writer.flush)

    def test_sends_of_the_rest_of_the_program_do_not_count(self):
        with ThreadPoolExecutor(1) as elsewhere:
            elsewhere.submit(int).result()  # starts the thread outside the handler

            def handle(record):
                elsewhere.submit(lambda: wait([self.send(record)])).result()

            self.assertEqual(self.dead_letters(handle), [])


class LaterCallsTest(Case):
    """The handler gets through its whole page before the first send fails."""

    COUNT = 12

    def setUp(self):
        super().setUp()
        patch = mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600)
        patch.start()
        self.addCleanup(patch.stop)

    def handler(self, out, is_refused):
        writer, released = self.held_writer()
        self.addCleanup(self.assertRaises, Error, writer.flush)
        self.calls = []

        def handle(record, *_):
            self.calls.append(record.value)
            writer.send(out, TOO_LARGE if is_refused(record.value) else record.value)
            if record.value == self.COUNT - 1:
                released.set()

        return handle

    def test_refused_sends_repeat_no_finished_call(self):
        for on_loop, kind in itertools.product([False, True], [SERIAL, TRANSFORM]):
            with self.subTest(on_loop=on_loop, kind=kind):
                out, dead = self.topic(next(self.suffixes), max_batch_bytes=1000), self.topic(next(self.suffixes))
                topic, handle = self.closed_topic(self.COUNT), self.handler(out, lambda value: value % 4 == 1)

                self.run_worker(topic, handle, on_loop, kind, dead_letter_topic=dead, max_attempts=2, retry_delay=0)

                self.assertEqual(self.values(out), [n for n in range(self.COUNT) if n % 4 != 1])
                self.assertEqual(self.calls[self.COUNT :], [1, 5, 5, 9, 9])
                self.assertEqual((self.values(dead), self.progress(topic)), ([1, 5, 9], [(self.COUNT, "")]))

    def closed_topic_with_three_keys(self):
        topic = self.keyed("abc" * (self.COUNT // 3), suffix=next(self.suffixes))
        self.log.close_topic(topic)
        return topic

    def test_later_calls_with_the_key_of_a_failed_call_are_repeated_after_it(self):
        for on_loop, kind in itertools.product([False, True], [SERIAL, TRANSFORM]):
            with self.subTest(on_loop=on_loop, kind=kind):
                topic, dead = self.closed_topic_with_three_keys(), self.topic(next(self.suffixes))
                handle = self.handler(self.out, lambda value: value in (3, 7))

                self.run_worker(topic, handle, on_loop, kind, dead_letter_topic=dead, max_attempts=2, retry_delay=0)

                self.assertEqual(self.calls[self.COUNT :], [3, 6, 7, 7, 9, 10])
                self.assertEqual((self.values(dead), self.progress(topic)), ([3, 7], [(self.COUNT, "")]))

    def test_stop_leaves_the_later_calls_of_a_failed_key_to_the_next_worker(self):
        topic, send = self.closed_topic_with_three_keys(), self.handler(self.out, lambda value: value == 3)

        def stop_at_the_retry(record):
            send(record)
            if len(self.calls) > self.COUNT:
                self.stop.set()

        self.run_worker(topic, stop_at_the_retry, retry_delay=0)

        self.assertEqual(self.progress(topic), [(3, "4-5,7-8,10-11")])

    def test_refused_results_before_a_failed_send_keep_their_key_in_order(self):
        topic, dead = self.closed_topic_with_three_keys(), self.topic("dead")
        send = self.handler(self.out, lambda value: value == 1)

        def handle(record, tx):
            send(record)
            tx.send(self.out, TOO_LARGE if record.value == 0 else record.value)

        self.run_worker(topic, handle, kind=TRANSFORM, dead_letter_topic=dead, max_attempts=2, retry_delay=0)

        calls_of_first_key = [value for value in self.calls if value % 3 == 0]
        self.assertEqual((calls_of_first_key[-4:], self.values(dead)), ([0, 3, 6, 9], [0, 1]))

    def test_results_of_later_calls_are_stored_in_order_after_a_retry(self):
        results, send = self.topic("results"), self.handler(self.out, lambda value: self.calls == [0, 1, 2])

        def handle(record, tx):
            send(record)
            tx.send(results, record.value)

        self.run_worker(self.closed_topic(self.COUNT), handle, kind=TRANSFORM, retry_delay=0)

        self.assertEqual((self.values(results), self.calls), (list(range(self.COUNT)), [*range(self.COUNT), 2]))

    def test_next_worker_does_not_repeat_them_after_a_stop(self):
        topic, send, rest = self.closed_topic(self.COUNT), self.handler(self.out, lambda value: value in (2, 7)), []

        def stop_at_the_retry(record):
            send(record)
            if len(self.calls) > self.COUNT:
                self.stop.set()

        self.run_worker(topic, stop_at_the_retry, retry_delay=0)
        self.assertEqual(self.progress(topic), [(2, "3-6,8-11")])

        self.stop.clear()
        self.run_worker(topic, lambda record: rest.append(record.value))
        self.assertEqual(rest, [2, 7])

    def test_later_records_that_are_erased_meanwhile_do_not_hold_the_partition(self):
        topic, send = self.closed_topic(self.COUNT), self.handler(self.out, lambda value: self.calls == [0])

        def erase_during_the_retry(record):
            send(record)
            if len(self.calls) > self.COUNT:
                self.log.erase(topic, 0, offsets=[3, self.COUNT - 1])

        self.run_worker(topic, erase_during_the_retry, retry_delay=0)

        self.assertEqual((self.calls, self.progress(topic)), ([*range(self.COUNT), 0], [(self.COUNT, "")]))


class WaitTest(Case):
    def test_calls_of_a_page_go_on_while_their_sends_are_pending(self):
        topic, (writer, released) = self.closed_topic(20), self.held_writer()

        def handle(record):
            writer.send(self.out, record.value)
            if record.value == 19:
                released.set()

        with mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600):
            self.run_worker(topic, handle)

        self.assertEqual((self.values(self.out), self.progress(topic)), (list(range(20)), [(20, "")]))

    def test_stopped_worker_does_not_commit_a_call_whose_send_is_pending(self):
        for on_loop, kind in WORKERS:
            topic, (writer, _) = self.closed_topic(), self.held_writer()

            def handle(record, *_, writer=writer):
                writer.send(self.out, record.value).add_done_callback(lambda _: None)
                self.stop.set()

            with self.subTest(on_loop=on_loop, kind=kind), mock.patch.object(job, "_STOP_TIME", 0.2):
                self.run_worker(topic, handle, on_loop, kind)
                self.assertEqual(self.progress(topic), [(0, "")])
            self.stop.clear()

    def test_handler_may_give_up_on_a_send(self):
        topic, (writer, _) = self.closed_topic(), self.held_writer()

        def handle(record):
            with suppress(FutureTimeoutError):
                writer.send(self.out, record.value).result(timeout=0)

        self.run_worker(topic, handle)

        self.assertEqual((self.values(self.out), self.progress(topic)), ([], [(3, "")]))

    def test_ctrl_c_commits_the_calls_whose_sends_are_stored(self):
        topic = self.closed_topic()

        def handle(record):
            if record.value == 2:
                self.writer.flush()
                raise KeyboardInterrupt
            self.writer.send(self.out, record.value)

        self.assertRaises(KeyboardInterrupt, self.run_worker, topic, handle)
        self.assertEqual(self.progress(topic), [(2, "")])

    def test_ctrl_c_waits_for_the_sends_of_finished_calls(self):
        topic, (writer, released) = self.closed_topic(), self.held_writer()

        def handle(record):
            if record.value == 2:
                threading.Timer(0.2, released.set).start()
                raise KeyboardInterrupt
            writer.send(self.out, record.value)

        with mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600), mock.patch.object(job, "_STOP_TIME", 60):
            self.assertRaises(KeyboardInterrupt, self.run_worker, topic, handle)

        self.assertEqual((self.values(self.out), self.progress(topic)), ([0, 1], [(2, "")]))

    def test_ctrl_c_commits_what_it_can_if_a_send_hangs(self):
        topic, (writer, _) = self.closed_topic(), self.held_writer()

        def handle(record):
            if record.value == 1:
                writer.send(self.out, record.value)
            elif record.value == 2:
                raise KeyboardInterrupt

        with mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600):
            self.assertRaises(KeyboardInterrupt, self.run_worker, topic, handle)

        self.assertEqual(self.progress(topic), [(1, "")])

    async def cancel_during_pending_sends(self, topic, kind, last_call_hangs):
        """Cancels a worker in its third call, or after it. The sends of the calls are stored only afterwards."""
        (writer, released), (method, concurrency), called = self.held_writer(), kind, asyncio.Semaphore(0)

        async def handle(record, *_):
            called.release()
            if record.value == 2 and last_call_hangs:
                await asyncio.Event().wait()
            writer.send(self.out, record.value)

        async with AsyncClient(self.server.url) as log:
            worker = asyncio.create_task(getattr(log, method)(topic, "c", handle, concurrency=concurrency))
            for _ in range(3):
                await called.acquire()

            worker.cancel()
            threading.Timer(0.2, released.set).start()
            with suppress(asyncio.CancelledError):
                await worker

    def test_cancelled_worker_waits_for_the_sends_of_finished_calls(self):
        for kind, last_call_hangs in itertools.product([SERIAL, CONCURRENT, TRANSFORM], [False, True]):
            with (
                self.subTest(kind=kind, last_call_hangs=last_call_hangs),
                mock.patch("oncelog._worker.serial_calls.MAX_ROUND_TIME", 600),
                mock.patch.object(job, "_STOP_TIME", 60),
            ):
                topic = self.closed_topic()

                asyncio.run(self.cancel_during_pending_sends(topic, kind, last_call_hangs))

                self.assertEqual(self.progress(topic), [(2 if last_call_hangs else 3, "")])

    def test_task_that_outlives_its_handler_is_not_tracked(self):
        contexts = []
        self.run_worker(self.closed_topic(1), lambda _: contexts.append(copy_context()))

        contexts[0].run(self.writer.send, self.out, "late")

        self.assertEqual(contexts[0][current_sends].futures, [])
        self.assertIsNone(current_sends.get())
