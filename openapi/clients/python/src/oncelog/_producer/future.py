"""The future of a record that `send` has taken."""

from __future__ import annotations

import asyncio
from collections.abc import Hashable, Iterator
from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any

from .._record import Ack, Outgoing
from .._runtime.exit import restore_sigterm_if_idle
from .._server import Error
from .callbacks import Callbacks

NO_CONTENT = Outgoing("", None, None, b"")  #: replaces a record that is settled, as the program may keep its future


class RecordFuture(Future[Ack]):
    """A record on its way, and what has become of it.

    Setting up a Future costs more than encoding a small record, and most programs never look at theirs. So that is
    put off until a method of Future, or `wait` or `as_completed`, asks for one of its attributes.
    """

    def __init__(
        self, record: Outgoing, deadline: float, lock: AbstractContextManager[Any], callbacks: Callbacks, muted: bool
    ) -> None:
        self.record, self.deadline, self._producer_lock, self._producer_callbacks = record, deadline, lock, callbacks
        self.queue: Hashable = None  # in which it is queued
        self.muted = muted  # its error must not be logged, or has been
        self.ack_or_error: Ack | Error | None = None  # set under the producer's lock
        self.is_initialized = False  # the Future is set up, so it has to be given the verdict
        self.awaited = False  # its error would reach somebody, and so need not be logged
        self.raised_by_send = False  # `send` itself raises its error, so `flush` need not
        self.waiter: asyncio.Future[None] | None = None  # of the task that has sent it

    def initialize_future(self) -> None:
        """Sets the Future up."""
        with self._producer_lock:
            if not self.is_initialized:
                future: Future[Ack] = Future()
                future.set_running_or_notify_cancel()  # it cannot be cancelled
                if self.ack_or_error:
                    set_future_result(future, self.ack_or_error)
                vars(self).update(
                    vars(future), is_initialized=True
                )  # in one step, as other threads do not take the lock

    def result(self, timeout: float | None = None) -> Ack:
        if isinstance(self.ack_or_error, Ack) and not self.is_initialized:
            restore_sigterm_if_idle()
            return self.ack_or_error

        self.exception(timeout)
        if isinstance(self.ack_or_error, Ack):
            return self.ack_or_error
        if self.ack_or_error and not self.done():  # see `exception`
            raise self.ack_or_error
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        with awaiting([self]):
            if not self._producer_callbacks.is_running():
                return super().exception(timeout)

            # A callback must not wait for the Future, which gets its verdict only after earlier callbacks of its batch.
            if not self._producer_callbacks.wait(self, timeout):
                raise FutureTimeoutError
            return self.ack_or_error if isinstance(self.ack_or_error, Error) else None


class _LazyAttribute:
    """Stands in for an attribute of Future until the outcome has one of its own."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, future: RecordFuture | None, _: object = None) -> Any:
        if future is None:
            return self
        future.initialize_future()
        return vars(future)[self._name]


for _name in vars(Future()):
    setattr(RecordFuture, _name, _LazyAttribute(_name))


def set_future_result(future: Future[Ack], result: Ack | Error | None) -> None:
    with suppress(BaseException):  # of a callback, such as SystemExit: the next records need this thread
        if isinstance(result, Ack):
            future.set_result(result)
        else:
            future.set_exception(result)


def wake_tasks(futures: list[RecordFuture]) -> None:
    """Wakes each event loop once for a whole batch."""
    by_loop: dict[asyncio.AbstractEventLoop, list[asyncio.Future[None]]] = {}
    for future in futures:
        if waiter := future.waiter:
            by_loop.setdefault(waiter.get_loop(), []).append(waiter)
    for loop, waiters in by_loop.items():
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(_wake, waiters)


def _wake(waiters: list[asyncio.Future[None]]) -> None:
    for waiter in waiters:
        if not waiter.done():
            waiter.set_result(None)


@contextmanager
def awaiting(futures: list[RecordFuture]) -> Iterator[None]:
    """Marks records as awaited, unless the block's wait ends early, as by a timeout or Ctrl-C."""
    try:
        for future in futures:
            future.awaited = True
        yield
    except BaseException:
        for future in futures:
            future.awaited = False
        raise
    restore_sigterm_if_idle()
