"""Warns if an event loop ends before its writes, because no caller gets an error for those."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, TypeVar

from .logs import warn_once
from .process import process_id

_T = TypeVar("_T")

#: True in the task of a worker's handler. Ending that task loses nothing, because its record is not committed.
in_handler = ContextVar("oncelog_in_handler", default=False)

_awaited: dict[Future[Any], object] = {}  # the writes that tasks are waiting for, each with the id of its process


class _Waiter(asyncio.Future[None]):
    """A future that notices whether it was cancelled by the end of `asyncio.run`, or by the program.

    A program that cancels a write knows about it, and needs no warning. `asyncio.run` can be told apart because it
    cancels the remaining tasks after it has stopped the loop.
    """

    has_outlived_loop = False

    def cancel(self, msg: Any = None) -> bool:
        self.has_outlived_loop = not self.get_loop().is_running()
        return super().cancel(msg)

    def wake(self, _: object) -> None:
        if not self.done():
            self.set_result(None)


async def await_write(write: Future[_T], before_cancel: Callable[[], None] = lambda: None) -> _T:
    """Waits for a write that runs in a thread. If the wait is cancelled, so is a write that has not begun."""
    ended, waiter = asyncio.wrap_future(write), _Waiter()
    ended.add_done_callback(waiter.wake)

    if not in_handler.get():
        _awaited[write] = process_id()
        # If the program closes its loop without cancelling this task, the `finally` block below never runs.
        # The callback must not capture `write`, or only the garbage collector could free that.
        write.add_done_callback(lambda done: _awaited.pop(done, None))
    try:
        await waiter
    except asyncio.CancelledError:
        if waiter.has_outlived_loop and write in _awaited:
            _warn_if_unfinished(write)
        before_cancel()
        write.cancel()
        ended.cancel()
        raise
    finally:
        _awaited.pop(write, None)
    return ended.result()


def _warn_if_unfinished(write: Future[Any]) -> None:
    if not write.done():
        advice = "await each send, append and transaction, or use the client in an `async with` block"
        warn_once("the event loop has ended before some writes, whose records may not be stored; %s", advice)


def warn_of_abandoned_writes() -> None:
    """Runs at exit, because a loop that was not started by `asyncio.run` can end without cancelling its tasks."""
    for write, process in _awaited.copy().items():
        if process == process_id():
            _warn_if_unfinished(write)
