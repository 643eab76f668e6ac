"""Interrupts `send` at each of its lines in turn, and does there what a signal handler might do.

A trace function stands in for the handler. Like one, it runs in the interrupted thread, with any lock that this holds.
"""

import faulthandler
import linecache
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from types import FrameType
from typing import Any
from unittest import mock

from intercepts import before
from test_calls import Case

import oncelog
from oncelog import Ack, Client
from oncelog._blame import ClientClosed

PACKAGE = str(Path(oncelog.__file__).parent)
KEY = "anna"


class Interrupter:
    """Calls `handler` once, before the line or instruction of the client that is the `step`-th to run."""

    def __init__(self, step: int, event: str, handler: Callable[[], object]) -> None:
        self._step, self._event, self._handler = step, event, handler
        self._seen: set[tuple[object, int]] = set()
        self.where: str | None = None

    @contextmanager
    def tracing(self) -> Iterator[None]:
        earlier = sys.gettrace()
        sys.settrace(self._trace)
        try:
            yield
        finally:
            sys.settrace(earlier)

    def _trace(self, frame: FrameType, event: str, _: object) -> Any:
        if self.where or not frame.f_code.co_filename.startswith(PACKAGE):
            return None

        frame.f_trace_opcodes = self._event == "opcode"
        if event == self._event and self._is_new(frame) and len(self._seen) > self._step:
            self.where = f"{frame.f_code.co_filename}:{frame.f_lineno}"
            self._handler()
        return self._trace

    def _is_new(self, frame: FrameType) -> bool:
        """A `with` line runs again before `__exit__`. That does not count, because Python handles no signal there."""
        is_with = linecache.getline(frame.f_code.co_filename, frame.f_lineno).lstrip().startswith("with ")
        position = frame.f_code, frame.f_lineno if is_with and self._event == "line" else frame.f_lasti
        is_new = position not in self._seen
        self._seen.add(position)
        return is_new


class Trial:
    """The records around one interrupted `send`. They have one key, and each value says in which phase it was sent."""

    def __init__(self, log: Client, topic: str, number: int) -> None:
        self.log, self.topic, self.number = log, topic, number
        self._numbers = count()
        self.sent: dict[str, Future[Ack]] = {}

    def send(self, phase: str) -> None:
        value = f"{self.number} {phase} {next(self._numbers)}"
        self.sent[value] = self.log.send(self.topic, value, key=KEY)

    def flush(self) -> None:
        """Also lets the client's threads finish, as they would while `flush` waits for another topic."""
        self.log.flush()
        assert all(future.done() for future in self.sent.values()), "flush has missed a record"

        producer = self.log._producer
        with producer._lock:
            for _ in range(3):
                if not producer._sender.threads.is_idle():
                    producer._changed.wait(0.0005)

    def send_in_handler(self) -> None:
        self.send("during")

    def send_and_flush(self) -> None:
        self.send("during")
        self.flush()

    def flush_and_send(self) -> None:
        self.flush()
        self.send("during")

    def press_ctrl_c(self) -> None:
        raise KeyboardInterrupt

    def close(self) -> None:
        self.log.close()


#: What the handler does, and whether the program then sends a later record. Such a record could overtake the
#: interrupted one. But it could also hide a fault, by waking a queue that no thread would have sent.
type Interruption = tuple[Callable[[Trial], None], bool]
INTERRUPTIONS: list[Interruption] = [
    (Trial.flush, False),
    (Trial.send_in_handler, True),
    (Trial.send_and_flush, True),
    (Trial.flush_and_send, True),
    (Trial.press_ctrl_c, False),
]


class InterruptedSendTest(Case):
    def setUp(self) -> None:
        super().setUp()
        # Many faults would show as a `flush` that never returns.
        faulthandler.dump_traceback_later(900, exit=True, file=sys.__stderr__)
        self.addCleanup(faulthandler.cancel_dump_traceback_later)
        self.orders = self.topic(partitions=3)
        self.sender = self.client(self.server.url)
        self.sender.send(self.orders, "first", key=KEY).result()
        self.trials: dict[Trial, str] = {}  # each with its description

    def test_flush_with_the_lock_lets_a_callback_send(self) -> None:
        """The lock is held as by a `send` that a signal handler has interrupted."""
        results: list[Future[Ack]] = []

        def send_later(future: Future[Ack]) -> None:
            time.sleep(0.05)  # until `flush` has seen the batch's result
            results.append(self.sender.send(self.orders, future.result().offset))

        with self.sender._producer._lock:
            for n in range(3):
                self.sender.send(self.orders, n, key=KEY).add_done_callback(send_later)
            self.sender.flush()

        self.assertGreaterEqual(len(results), 2)  # the last callback runs after its future is done

    def interrupt_each_step(
        self, arrange: Callable[[Trial], object], interruptions: list[Interruption] = INTERRUPTIONS, event: str = "line"
    ) -> None:
        """`arrange` runs before each interrupted `send`, and may send the records that are then waiting."""
        for handler, sends_more in interruptions:
            for step in count():
                trial = Trial(self.sender, self.orders, len(self.trials))
                interrupter = Interrupter(step, event, partial(handler, trial))
                self.run_trial(trial, arrange, interrupter, sends_more)
                self.trials[trial] = f"{handler.__name__} at {interrupter.where}"
                if not interrupter.where:
                    break
            self.assertGreater(step, 20)

        self.check_topic()

    def run_trial(
        self, trial: Trial, arrange: Callable[[Trial], object], interrupter: Interrupter, sends_more: bool
    ) -> None:
        with trial.log._producer._lock:  # so that no thread takes a batch before the handler lets it
            arrange(trial)
            with suppress(KeyboardInterrupt), interrupter.tracing():
                trial.send("during")
            if sends_more:
                trial.send("later")

        trial.log.flush()
        self.assertTrue(all(future.done() for future in trial.sent.values()), interrupter.where)
        self.assertTrue(trial.log._producer._sender.drain())

    def check_topic(self) -> None:
        stored = [record for record in self.log.read_topic(self.orders) if record.value != "first"]
        places = {record.value: (record.partition, record.offset) for record in stored}
        self.assertEqual(len(places), len(stored), "a record is stored twice")

        for trial, description in self.trials.items():
            acks = {value: future.result()[:2] for value, future in trial.sent.items()}
            self.assertEqual(acks, {value: places.get(value) for value in acks}, description)
            phases = [value.split()[1] for value in sorted(acks, key=acks.__getitem__)]
            self.assertEqual(phases, sorted(phases), description)

    def test_record_that_joins_a_batch(self) -> None:
        self.interrupt_each_step(lambda trial: trial.send("before"))

    def test_record_that_joins_a_batch_at_each_instruction(self) -> None:
        self.interrupt_each_step(lambda trial: trial.send("before"), [(Trial.send_and_flush, False)], "opcode")

    def test_record_that_wakes_its_queue(self) -> None:
        with mock.patch("oncelog._runtime.threads._IDLE_TIME", 0):  # each record then starts a thread
            self.interrupt_each_step(lambda _: None)

    def test_record_after_a_full_batch(self) -> None:
        for queue in self.sender._producer._router.queues[self.orders].values():
            queue.max_records = 2
        self.interrupt_each_step(lambda trial: (trial.send("before"), trial.send("before")))

    def test_record_that_waits_for_a_lookup(self) -> None:
        self.interrupt_each_step(lambda trial: trial.log._topics.forget(trial.topic))

    def test_record_for_a_combined_request(self) -> None:
        with mock.patch("oncelog._producer.combiner._MIN_BUSY_QUEUES", 1):
            self.sender._producer._sender._combiner._route._is_reachable = True
            self.interrupt_each_step(lambda _: None)

    def test_wait_for_a_result(self) -> None:
        may_send = threading.Event()
        log = self.client(self.server.url, intercept=before(lambda request: request.method == "GET" or may_send.wait()))

        def release_and(handler: Callable[[Trial], None], trial: Trial) -> None:
            may_send.set()
            handler(trial)

        for handler, _ in INTERRUPTIONS:
            for step in count():
                trial = Trial(log, self.orders, len(self.trials))
                interrupter = Interrupter(step, "line", partial(release_and, handler, trial))
                may_send.clear()
                trial.send("before")
                [future] = trial.sent.values()

                # The record is held back until the handler runs. After the last step, only the timeout ends the wait.
                with suppress(KeyboardInterrupt, TimeoutError), interrupter.tracing():
                    future.result(0.01)

                may_send.set()
                self.assertIsInstance(future.result(600), Ack)
                trial.flush()
                self.trials[trial] = f"{handler.__name__} at {interrupter.where}"
                if not interrupter.where:
                    break
            self.assertGreater(step, 20)

        self.check_topic()

    def test_close_refuses_the_record_or_stores_it(self) -> None:
        for waiting in 0, 1:
            for step in count():
                trial = Trial(self.sender.__enter__(), self.orders, len(self.trials))
                interrupter = Interrupter(step, "line", trial.close)
                with trial.log._producer._lock:
                    for _ in range(waiting):
                        trial.send("before")
                    with suppress(ClientClosed), interrupter.tracing():
                        trial.send("during")

                self.trials[trial] = f"close at {interrupter.where}"
                if not interrupter.where:
                    trial.log.flush()
                    break
                self.assertTrue(all(future.done() for future in trial.sent.values()), interrupter.where)

        self.check_topic()
