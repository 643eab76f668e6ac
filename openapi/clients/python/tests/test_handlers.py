"""Handlers whose body does not run when they are called, and those that only look like one."""

import asyncio
import functools
import io
import itertools
import types
from typing import TYPE_CHECKING
from unittest import mock

from test_worker import Case

from oncelog import AsyncClient

if TYPE_CHECKING:
    from oncelog import Record

SERIAL, CONCURRENT, TRANSFORM = ("work", 1), ("work", 4), ("transform", 1)
WORKERS = list(itertools.product([False, True], [SERIAL, CONCURRENT, TRANSFORM]))


def generator(*_):
    yield


async def async_generator(*_):
    yield


async def coroutine(*_):
    pass


def decorated(function):
    return functools.wraps(function)(lambda *args: function(*args))


class Yields:
    def __call__(self, *_):
        yield

    async def method(self, *_):
        yield


class Proxy:
    """Has the attributes of a function, as the decorators of wrapt do, but runs that function to its end."""

    def __init__(self, function, run):
        self.function, self.run = function, run

    def __getattr__(self, name):
        return getattr(self.function, name)

    def __call__(self, *args):
        self.run(self.function(*args))


def without_parameters():
    yield


class HandlerTest(Case):
    def setUp(self):
        super().setUp()
        self.input, self.dead = self.topic(values=range(3)), self.topic("dead")
        self.log.close_topic(self.input)
        self.consumers = (f"c{n}" for n in itertools.count())

    def run_worker(self, handler, on_loop, kind):
        """Runs a new consumer to the end of the topic. Any failed attempt would make a dead letter."""
        (method, concurrency), self.consumer = kind, next(self.consumers)
        options = {"concurrency": concurrency, "dead_letter_topic": self.dead, "max_attempts": 1, "stop": self.stop}

        async def run_on_loop():
            async with AsyncClient(self.server.url) as log:
                await getattr(log, method)(self.input, self.consumer, handler, **options)

        if on_loop:
            asyncio.run(run_on_loop())
        else:
            getattr(self.log, method)(self.input, self.consumer, handler, **options)

    def new_coroutine(self, *_):
        """Closing it keeps Python from warning that it was never awaited."""
        self.addCleanup((unstarted := coroutine()).close)
        return unstarted

    def committed(self):
        about = self.http.get(f"/topics/{self.input}/consumers/{self.consumer}").json()
        return [(p["nextOffset"], p.get("done", "")) for p in about.get("partitions", [{"nextOffset": 0}])]

    def assert_stops(self, handler, on_loop, kind, cause, position=0):
        with self.assertRaisesRegex(TypeError, cause):
            self.run_worker(handler, on_loop, kind)
        self.assertEqual((self.committed(), self.values(self.dead)), ([(position, "")], []))

    def test_generator_stops_the_worker(self):
        handlers = {
            "generator": generator,
            "async generator": async_generator,
            "wrong parameters": without_parameters,
            "partial": functools.partial(generator, 1),
            "callable object": Yields(),
            "bound method": Yields().method,
            "decorator": decorated(generator),
            "lambda": lambda *_: async_generator(),
            "generator expression": lambda *args: (print(arg) for arg in args),
        }
        for (name, handler), (on_loop, kind) in itertools.product(handlers.items(), WORKERS):
            with self.subTest(name, on_loop=on_loop, kind=kind):
                self.assert_stops(handler, on_loop, kind, "the handler .* a generator")

    def test_async_function_that_returns_its_work_stops_the_worker(self):
        def returning(function):
            async def handler(*_):
                return function()

            return handler

        causes = {generator: "generator", async_generator: "generator", self.new_coroutine: "not awaited"}
        for function, cause in causes.items():
            for kind in SERIAL, CONCURRENT, TRANSFORM:
                with self.subTest(function.__name__, kind=kind):
                    self.assert_stops(returning(function), True, kind, cause)
                    self.assert_stops(decorated(returning(function)), True, kind, cause)

    def test_coroutine_stops_a_worker_without_a_loop(self):
        for handler, kind in itertools.product([coroutine, self.new_coroutine], [SERIAL, CONCURRENT, TRANSFORM]):
            with self.subTest(kind=kind):
                self.assert_stops(handler, False, kind, "AsyncClient")

    def test_records_before_a_generator_are_committed(self):
        def handle(record, *_):
            return generator() if record.value == 2 else None

        for on_loop, kind in itertools.product([False, True], [SERIAL, TRANSFORM]):
            with self.subTest(on_loop=on_loop, kind=kind):
                self.assert_stops(handle, on_loop, kind, "generator", position=2)

    def test_transform_without_tx_stops_the_worker(self):
        class Billing:
            @decorated
            def invoice(self, record):
                return record.value

        def annotated(record: Record):
            return record.value

        handlers = {
            "annotation that only type checkers can resolve": annotated,
            "lambda": lambda record: record.value,
            "keyword only": lambda record, *, tx=None: record.value,
            "partial": functools.partial(lambda record, rate: record.value * rate, rate=2),
            "decorated method": Billing().invoice,
            "built-in": [].append,
        }
        for (name, handler), on_loop in itertools.product(handlers.items(), [False, True]):
            with self.subTest(name, on_loop=on_loop):
                self.assert_stops(handler, on_loop, TRANSFORM, "tx.send")

        async def invoice(record):
            return record.value

        self.assert_stops(invoice, True, TRANSFORM, "tx.send")

    def test_type_errors_of_a_working_transform_fail_only_their_records(self):
        def invert(record):
            return -(record.value or None)

        adapter = functools.wraps(invert)(lambda record, tx: tx.send(self.dead, invert(record)))
        self.run_worker(adapter, False, TRANSFORM)
        self.run_worker(lambda record, tx: record.value or invert(record, tx), False, TRANSFORM)

        self.assertEqual((self.committed(), self.values(self.dead)), ([(3, "")], [0, -1, -2, 0]))

    def test_wrong_arguments_within_a_wrapped_transform_fail_only_their_record(self):
        def to_invoice(record):
            return record.value or (lambda shop: shop)("north", shop="south")

        adapter = functools.wraps(to_invoice)(lambda record, tx: tx.send(self.dead, to_invoice(record)))
        self.run_worker(adapter, False, TRANSFORM)

        self.assertEqual((self.committed(), self.values(self.dead)), ([(3, "")], [0, 1, 2]))

    def test_idempotency_key_of_a_result_stops_the_worker(self):
        def send_once(record, tx):
            tx.send(self.dead, record.value, idempotency_key="invoice")

        for on_loop in False, True:
            self.assert_stops(send_once, on_loop, TRANSFORM, "no idempotency key")

    def test_other_results_are_ignored(self):
        list(finished := generator())
        for results in ([1], map(str, [1]), io.StringIO()), (finished, iter([1]), range(1)):
            for on_loop, kind in WORKERS:
                with self.subTest(results, on_loop=on_loop, kind=kind):
                    self.run_worker(lambda record, *_, results=results: results[record.value], on_loop, kind)
                    self.assertEqual((self.committed(), self.values(self.dead)), ([(3, "")], []))

    def test_generator_that_is_run_is_a_handler(self):
        seen = []

        def note(record):
            seen.append(record.value)
            yield

        self.run_worker(functools.wraps(note)(lambda record: list(note(record))), False, SERIAL)
        self.run_worker(types.coroutine(note), True, SERIAL)
        self.assertEqual(seen, [0, 1, 2] * 2)

    def test_object_that_imitates_a_function_is_a_handler(self):
        handlers = {
            "mock": mock.Mock(spec=decorated),
            "magic mock": mock.MagicMock(spec=decorated),
            "proxy of a generator": Proxy(generator, list),
            "proxy of a coroutine": Proxy(coroutine, asyncio.run),
        }
        for name, handler in handlers.items():
            with self.subTest(name):
                self.run_worker(handler, False, SERIAL)
                self.assertEqual((self.committed(), self.values(self.dead)), ([(3, "")], []))
