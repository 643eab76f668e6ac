"""A programmer's slip gives the right result, an error or one warning. The correct program next to it stays quiet."""

import asyncio
import itertools
import math
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import aclosing, closing, suppress
from enum import Enum, StrEnum
from http import HTTPStatus
from unittest import mock
from uuid import uuid4

import test_concurrency
from intercepts import respond
from test_guarantees import WarningsCase
from test_handlers import CONCURRENT, SERIAL, TRANSFORM, WORKERS
from test_hosts import HEAD, Program

from oncelog import Ack, AsyncClient, Client, Error, _transaction
from oncelog._runtime import logs as _logs
from oncelog._runtime import threads as _threads


class Case(WarningsCase, test_concurrency.Case):
    def setUp(self):
        super().setUp()
        _logs._warned.clear()

    def assert_warns(self, *patterns):
        """Checks all warnings since the last call."""
        _logs.await_reports(30)
        said = [text % tuple(values) for _, text, *values in (call.args for call in self.logger.log.call_args_list)]
        self.logger.reset_mock()
        self.assertEqual(len(said), len(patterns), said)
        for line, pattern in zip(said, patterns, strict=True):
            self.assertRegex(line, pattern)


def finished(result=None, error=None):
    future = Future()
    future.set_exception(error) if error else future.set_result(result)
    return future


class HandlerTest(Case):
    def setUp(self):
        super().setUp()
        self.input, self.out = self.topic(values=range(3)), self.topic("out")
        self.log.close_topic(self.input)
        self.consumers = (f"c{n}" for n in itertools.count())

    def run_worker(self, handler, on_loop=False, kind=SERIAL, **options):
        method, concurrency = kind
        log = AsyncClient(self.server.url) if on_loop else self.log
        options |= {"concurrency": concurrency, "stop": self.stop}
        running = getattr(log, method)(self.input, next(self.consumers), handler, **options)
        if on_loop:
            asyncio.run(running)
            asyncio.run(log.close())
        self.assertFalse(self.stop.is_set(), "the worker has not reached the end of the topic")

    def test_returned_failure_counts_as_raised(self):
        def fail_later():
            future = Future()
            threading.Timer(0.01, future.set_exception, [ValueError("declined")]).start()
            return future

        failures = {
            "exception": lambda: ValueError("declined"),
            "failed future": lambda: finished(error=ValueError("declined")),
            "pending future": fail_later,
            "list of futures": lambda: [None, finished(), fail_later()],
        }
        for n, ((name, failure), (on_loop, kind)) in enumerate(itertools.product(failures.items(), WORKERS)):
            with self.subTest(name, on_loop=on_loop, kind=kind), self.assertLogs("oncelog", "WARNING"):
                dead = self.topic(f"dead{n}")
                self.run_worker(lambda *_, fail=failure: fail(), on_loop, kind, dead_letter_topic=dead, max_attempts=1)
                self.assertCountEqual(self.values(dead), range(3))

    def test_exception_in_a_returned_list_gets_a_warning(self):
        self.run_worker(lambda _: (None, ValueError("declined")))
        self.assert_warns(r"^the consumer c\d+ .*raise it")

    def test_returned_futures_may_use_the_transaction(self):
        with ThreadPoolExecutor() as pool:

            def send_in_threads(record, tx):
                return [pool.submit(lambda: (time.sleep(0.01), tx.send(self.out, record.value))) for _ in range(2)]

            for on_loop in False, True:
                self.run_worker(send_in_threads, on_loop, TRANSFORM)

        self.assertEqual(self.values(self.out), [0, 0, 1, 1, 2, 2] * 2)
        self.assert_warns()

    def test_returned_task_is_awaited(self):
        handled = []

        async def handle_later(record):
            await asyncio.sleep(0.01)
            handled.append(record.value)

        async def start_task(record):
            return asyncio.create_task(handle_later(record))

        self.run_worker(start_task, on_loop=True)

        self.assertEqual(handled, [0, 1, 2])
        self.assert_warns()

    def test_returned_list_of_coroutines_stops_the_worker(self):
        self.addCleanup((coroutine := asyncio.sleep(0)).close)
        with self.assertRaisesRegex(TypeError, "not awaited"):
            self.run_worker(lambda _: [finished(), coroutine], on_loop=True)

    def test_finished_work_may_be_returned(self):
        def wait_and_return(record, *_):
            (sent := self.log.send(self.out, record.value)).result()
            return sent

        for handler in wait_and_return, lambda record, *_: self.log.append(self.out, record.value):
            for on_loop, kind in WORKERS:
                self.run_worker(handler, on_loop, kind)
        for kind in SERIAL, CONCURRENT:
            self.run_worker(lambda record: {"invoice": record.value}, kind=kind)
        self.assert_warns()

    def test_transform_that_sends_nothing_may_return_any_value(self):
        """A filter may see no matching record for days, and meanwhile return what its database has returned."""
        conversions = (lambda n: {"row": 1}), str, float, (lambda n: [{"row": n}]), (lambda n: object())
        for convert, on_loop in itertools.product(conversions, [False, True]):
            with self.subTest(convert(1), on_loop=on_loop):
                self.run_worker(lambda record, _, convert=convert: convert(record.value), on_loop, TRANSFORM)
                self.assert_warns()

    def test_transform_may_filter(self):
        for handler in [
            lambda record, tx: record.value and tx.send(self.out, 1),
            lambda record, tx: record.value < 2 or tx.send(self.out, 1),
            lambda record, tx: [tx.send(self.out, n) for n in range(record.value)],
            lambda record, tx: "skipped" if record.value else (tx.send(self.out, 1), "sent"),
        ]:
            self.run_worker(handler, kind=TRANSFORM)
        self.assert_warns()

    def test_transform_may_skip_its_first_records(self):
        for handler in [
            lambda record, tx: tx.send(self.out, 1) if record.value == 2 else {"skipped": record.offset},
            lambda record, tx: "skipped",
            lambda record, tx: HTTPStatus.NO_CONTENT,
        ]:
            self.run_worker(handler, kind=TRANSFORM)
        self.assert_warns()

    def test_long_returned_list_is_not_searched(self):
        """Otherwise a handler that returns all rows so far would get slower with each record."""
        self.run_worker(lambda _: [*range(1000), Future()])
        self.assert_warns()

    def test_cancelled_transform_may_still_send(self):
        began, cancelled, late_send = threading.Event(), threading.Event(), Future()

        def handle(_, tx):
            began.set()
            cancelled.wait(60)
            _threads.complete_future(late_send, lambda: tx.send(self.out, 1))

        async def cancel_worker():
            async with AsyncClient(self.server.url) as log:
                worker = asyncio.create_task(log.transform(self.input, "c", handle))
                await asyncio.to_thread(began.wait, 60)
                worker.cancel()
                await asyncio.wait([worker])

        asyncio.run(cancel_worker())
        cancelled.set()
        self.assertIsInstance(late_send.exception(60), RuntimeError)
        self.assert_warns()

    def test_handler_is_no_function(self):
        for on_loop in False, True:
            with self.assertRaisesRegex(TypeError, "must be a function, not NoneType"):
                self.run_worker(None, on_loop, dead_letter_topic=self.out, max_attempts=1)
        self.assertEqual(self.values(self.out), [])

    def test_retry_delay_is_nan(self):
        for kind in SERIAL, CONCURRENT:
            self.run_worker(mock.Mock(side_effect=[ValueError, None, None, None]), kind=kind, retry_delay=math.nan)
        self.assert_warns("retry_delay is NaN")

    def test_consumer_is_none(self):
        self.log.work(self.input, "None", lambda _: None)
        self.assert_warns()

        with self.assertRaisesRegex(Error, "unset variable"):
            self.log.work(self.input, None, self.fail)

    def test_log_has_the_reason_for_a_lost_lease(self):
        problem = {"code": "consumer-fenced", "detail": "the member has a twin", "outcome": "not-applied"}
        for kind in SERIAL, CONCURRENT, TRANSFORM:
            refusals = [respond(409, json=problem)]

            def refuse_a_commit(request, pass_on, refusals=refusals):
                return refusals.pop() if refusals and request.method == "PUT" else pass_on()

            self.log = self.intercepted(refuse_a_commit)
            with self.subTest(kind), self.assertLogs("oncelog", "WARNING") as said:
                self.run_worker(lambda *_: None, kind=kind, member="twin")
            self.assertIn("the member has a twin", said.output[0])


class TransactionTest(Case):
    def test_function_is_refused(self):
        for log in self.log, AsyncClient(self.server.url):
            with self.assertRaisesRegex(TypeError, "takes no function"):
                log.transaction(lambda tx: tx.send(self.name, 1))

    def test_threads_may_share_it(self):
        topic = self.topic()
        with ThreadPoolExecutor(4) as pool, self.log.transaction() as tx:
            list(pool.map(lambda n: tx.send(topic, n), range(500)))
        self.assertEqual(sorted(self.values(topic)), list(range(500)))
        self.assert_warns()

    def test_send_after_an_abort_gets_no_warning(self):
        with suppress(KeyError), self.log.transaction() as tx:
            raise KeyError
        self.assertRaises(RuntimeError, tx.send, self.name, 1)
        self.assert_warns()

    def test_send_that_overlaps_the_end_is_refused(self):
        topic, encode = self.topic(), _transaction.encode
        encoding, ended = threading.Event(), threading.Event()

        def encode_slowly(*record):
            encoding.set()
            ended.wait(60)
            return encode(*record)

        with ThreadPoolExecutor(1) as pool, mock.patch.object(_transaction, "encode", encode_slowly):
            with self.log.transaction() as tx:
                late = [pool.submit(tx.send, topic, n) for n in range(2)]
                encoding.wait(60)
            ended.set()
        self.assertEqual([type(one.exception()) for one in late], [RuntimeError] * 2)
        self.assert_warns("after its transaction had ended")


class ArgumentTest(Case):
    def test_headers_that_are_no_pairs(self):
        topic = self.topic()
        for headers in [{"name": "trace", "value": "abc"}], ("id", "17"), [{"trace", "abc"}]:
            with self.subTest(headers), self.assertRaisesRegex(Error, "a dict or a list of"):
                self.log.send(topic, 1, headers=headers)

        for headers in {"id": "17"}, [("id", "17")], [["id", "17"]], zip(["id"], ["17"], strict=True):
            self.log.send(topic, 1, headers=headers).result()
        self.assertEqual([record.headers for record in self.log.read(topic)], [[("id", "17")]] * 4)

    def test_partition_as_text(self):
        topic = self.topic()
        acks = [self.log.send(topic, "same", partition=partition).result() for partition in (None, "0", 0, "00")]
        self.assertEqual(acks, [Ack(0, offset, False) for offset in range(4)])
        self.assert_warns()

    def test_topic_that_is_no_text(self):
        topic = uuid4()
        self.log.create_topic(topic)
        for name in topic, str(topic):
            self.log.send(name, "same").result()
        self.log.send(str(topic), "last")
        self.log.close_topic(topic)
        self.assertEqual(self.values(topic), ["same", "same", "last"])
        self.assert_warns()

    def test_deleted_topic_that_is_no_text_is_forgotten(self):
        topic, log = uuid4(), self.client(self.server.url, producer=self.name)
        log.create_topic(topic)
        log.send(topic, "old").result()
        log.delete_topic(topic)
        log.create_topic(topic)
        self.assertEqual(log.send(topic, "new").result(), Ack(0, 0, False))

    def test_enum_member_with_two_names(self):
        member = Enum("Topic", {"OUT": self.topic()}, type=str).OUT
        calls = [
            lambda: self.log.create_topic(member),
            lambda: self.log.send(member, 1),
            lambda: _transaction.Transaction().send(member, 1),
            lambda: Client(self.server.url, producer=member),
        ]
        for call in calls:
            self.assertRaisesRegex(Error, 'pass its value, or "Topic.OUT"', call)
        self.assertEqual(self.values(member.value), [])

    def test_enum_member_with_one_name(self):
        class Topic(StrEnum):
            OUT = self.topic()

        self.log.send(Topic.OUT, 0).result()
        with self.log.transaction() as tx:
            tx.send(Topic.OUT, 1)
        self.assertEqual(self.values(Topic.OUT.value), [0, 1])
        self.assert_warns()

    def test_topic_is_none(self):
        for write in self.log.append, self.log.send:
            self.assertRaisesRegex(Error, "unset variable", write, None, 1)

    def test_place_finds_the_partition_or_refuses(self):
        self.log.create_topic("17")
        with Client(self.server.url, producer=self.name) as earlier:
            earlier.send("17", "stored")

        log = self.client(self.server.url, producer=self.name)
        self.assertEqual([log.place(*at).next_seq for at in [("17", 0), ("17", "0"), (17, 0)]], [1, 1, 1])
        for partition in None, "first":
            with self.assertRaisesRegex(Error, "must be an integer"):
                log.place("17", partition)

    def test_buffer_size_is_nan(self):
        with self.assertRaisesRegex(Error, "buffer_bytes"):
            Client(self.server.url, buffer_bytes=math.nan)


class ReaderTest(Case):
    def test_threads_share_a_reader(self):
        fetching, refused = threading.Event(), threading.Event()

        def hold_first_request(_, pass_on):
            if not fetching.is_set():
                fetching.set()
                refused.wait(60)
            return pass_on()

        reader = self.intercepted(hold_first_request).read_topic(self.topic(values=range(3)))
        with ThreadPoolExecutor(1) as pool:
            first = pool.submit(next, reader)
            fetching.wait(60)
            try:
                self.assertRaisesRegex(ValueError, "another thread or task", next, reader)
            finally:
                refused.set()
        self.assertEqual([record.value for record in (first.result(), *reader)], [0, 1, 2])

    def test_tasks_share_a_reader(self):
        async def share(topic):
            async with AsyncClient(self.server.url) as log:
                reader = log.read_topic(topic, follow=True)
                first = asyncio.ensure_future(anext(reader))
                await asyncio.sleep(0)
                with self.assertRaisesRegex(RuntimeError, "another thread or task"):
                    await asyncio.wait_for(anext(reader), 30)

                self.log.append(topic, "after the cancellation")
                first.cancel()
                return (await anext(reader)).value

        self.assertEqual(asyncio.run(share(self.topic())), "after the cancellation")

    def test_reader_is_taken_over_from_a_task_that_cancels_its_child(self):
        async def supervise(reader):
            child = asyncio.ensure_future(anext(reader))
            try:
                await asyncio.wait([child])
            finally:
                child.cancel()

        async def take_over(topic):
            async with AsyncClient(self.server.url) as log:
                reader = log.read_topic(topic, follow=True)
                first = asyncio.create_task(supervise(reader))
                await asyncio.sleep(0.01)
                self.log.append(topic, "after the cancellation")
                first.cancel()
                return (await anext(reader)).value

        self.assertEqual(asyncio.run(take_over(self.topic())), "after the cancellation")

    def test_second_loop_continues_after_an_error_or_a_break(self):
        readers = self.log.read_topic(self.name), self.log.read(self.name)
        for reader in readers:
            with self.assertCode("unknown-topic"):
                list(reader)

        self.topic(values=range(3))
        for reader in readers:
            for _ in reader:
                break
            self.assertEqual([record.value for record in reader], [1, 2])

    def test_partition_reader_continues_after_a_timeout(self):
        async def read(topic):
            async with AsyncClient(self.server.url) as log:
                reader = log.read(topic, follow=True)
                with self.assertRaises(asyncio.TimeoutError):
                    await asyncio.wait_for(anext(reader), 0.05)

                await log.send(topic, "late")
                await log.close_topic(topic)
                return [record.value async for record in reader]

        self.assertEqual(asyncio.run(read(self.topic())), ["late"])

    def test_reader_is_closed_like_a_generator(self):
        topic = self.topic(values=range(3))
        with closing(self.log.read(topic)) as reader:
            next(reader)
        self.assertEqual(list(reader), [])

        async def read_after_close():
            async with AsyncClient(self.server.url) as log:
                async with aclosing(log.read(topic)) as reader:
                    await anext(reader)
                return [record async for record in reader]

        self.assertEqual(asyncio.run(read_after_close()), [])


class ExitTest(Program):
    TASKS = """
        log = AsyncClient(url, buffer_bytes=1, **DISTANT)
        async def start(write=log.send, count=8):
            global tasks
            tasks = [asyncio.create_task(write(topic, n)) for n in range(count)]
            await asyncio.sleep(0)
    """

    def test_writes_are_finished_after_their_loop_has_ended(self):
        """There are more appends and transactions than threads, and more sends than the buffer holds."""
        code = """
            async def transact(topic, n):
                async with log.transaction() as tx:
                    tx.send(topic, n)
        """
        runs = "asyncio.run", "asyncio.new_event_loop().run_until_complete"
        counts = {"log.send": 8, "log.append": 150, "transact": 150}
        for n, (run, (write, count)) in enumerate(itertools.product(runs, counts.items())):
            with self.subTest(run=run, write=write):
                topic = self.topic(str(n))
                said = self.run_program(topic, HEAD, self.TASKS, code, f"{run}(start({write}, {count}))")

                self.assertEqual(sorted(self.values(topic)), list(range(count)))
                self.assertNotIn("write", said)

    def test_child_process_finishes_its_writes(self):
        code = """
            child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(start()))
            child.start(), child.join()
        """
        said = self.run_program(topic := self.topic(), HEAD, self.TASKS, code)
        self.assertEqual((said, self.values(topic)), ("", list(range(8))))

    def test_write_that_fails_after_its_loop_is_logged(self):
        code = """
            loop_ended = threading.Event()
            log = AsyncClient(url, intercept=before(lambda _: loop_ended.wait(60)))
            asyncio.run(start(log.append, 1))
            loop_ended.set()
        """
        said = self.run_program("missing", HEAD, self.TASKS, code)
        self.assertRegex(said, "^a write has failed after its event loop had stopped: .*unknown-topic.*\n$")

    def test_exit_gives_up_on_queued_writes_in_an_outage(self):
        code = """
            loop_ended, requests = threading.Event(), threading.Semaphore(1)
            def fail_once_and_hang(*_):
                loop_ended.wait(60), requests.acquire()
                raise ConnectionError

            log = AsyncClient(url, give_up_after=0, intercept=fail_once_and_hang)
            log._pool._limit = 1
            asyncio.run(start(lambda topic, n: log.append_each(topic, [n], idempotency_key_from="digest"), 5))
            loop_ended.set()
        """
        said = self.run_program(self.topic(), HEAD, self.TASKS, code)
        self.assertIn("the program has ended before 4 of its sends, appends and transactions", said)

    def test_cancelled_write_does_not_delay_the_exit(self):
        code = """
            log = AsyncClient(url, intercept=before(lambda _: time.sleep(600)))
            async def main():
                await asyncio.gather(asyncio.wait_for(log.append(topic, 1), 0.01), return_exceptions=True)
            asyncio.run(main())
        """
        self.assertEqual(self.run_program(self.topic(), HEAD, code), "")

    def test_exit_with_success_does_not_hide_a_failed_record(self):
        topic = self.topic(max_batch_bytes=100)
        with self.assertCode("too-large"), Client(self.server.url) as log:
            log.send(topic, "x" * 200)
            raise SystemExit(0)

        with self.assertRaises(SystemExit), self.assertLogs("oncelog", "ERROR"), Client(self.server.url) as log:
            log.send(topic, "x" * 200)
            raise SystemExit(3)

    def test_write_is_forgotten_after_its_loop_was_closed(self):
        """A program that runs each job on a new loop would otherwise keep the value of every append."""
        code = """
            import gc, weakref
            class Value(dict): pass
            values, loops_closed = [], threading.Event()
            log = AsyncClient(url, intercept=before(lambda _: loops_closed.wait(60)))
            async def job():
                values.append(weakref.ref(value := Value()))
                asyncio.create_task(log.append(topic, value))
                await asyncio.sleep(0)

            logging.getLogger("asyncio").disabled = True  # it reports the tasks that were still pending
            for _ in range(5):
                loop = asyncio.new_event_loop()
                loop.run_until_complete(job())
                loop.close()
            loops_closed.set()
            asyncio.run(log.close())

            deadline = time.monotonic() + 30
            while (kept := sum(value() is not None for value in values)) and time.monotonic() < deadline:
                time.sleep(0.1), gc.collect()
            assert not kept, f"{kept} of 5 values are still in memory, expected none"
        """
        said = self.run_program(topic := self.topic(), HEAD, code)
        self.assertEqual((said, self.values(topic)), ("", [{}] * 5))

    def test_awaited_write_is_freed_without_the_garbage_collector(self):
        """Some servers turn the garbage collector off, and would keep a future for every append."""
        code = """
            import gc
            from concurrent.futures import Future
            async def main():
                async with AsyncClient(url) as log:
                    gc.collect(), gc.disable()
                    for value in range(100):
                        await log.append(topic, value)
                    kept = sum(type(thing) is Future for thing in gc.get_objects())
                    assert kept < 50, f"{kept} futures are in memory after 100 appends, expected only a few"
            asyncio.run(main())
        """
        self.assertEqual(self.run_program(self.topic(), HEAD, code), "")

    def test_loop_may_end_during_a_handler(self):
        code = """
            async def main():
                global worker
                appending = asyncio.Event()
                async def handle(record):
                    appending.set()
                    await log.append(topic, "result")
                worker = asyncio.create_task(log.work(topic, "c", handle))
                await appending.wait()
            asyncio.run(main())
        """
        self.assertEqual(self.run_program(self.topic(values=[0]), HEAD, self.TASKS, code), "")

    def test_block_waits_for_its_sends(self):
        code = """
            async def main():
                async with log:
                    await start()
            asyncio.run(main())
        """
        said = self.run_program(topic := self.topic(), HEAD, self.TASKS, code)
        self.assertEqual((said, self.values(topic)), ("", list(range(8))))

    def test_program_may_give_up_its_sends(self):
        code = """
            async def main():
                await start()
                await asyncio.gather(*[asyncio.wait_for(task, 0.01) for task in tasks], return_exceptions=True)
            asyncio.run(main())
        """
        self.assertEqual(self.run_program(self.topic(), HEAD, self.TASKS, code), "")
