"""Lets a future's callback wait for other records, and raises an error where that would deadlock.

A callback runs in the thread that sends its lane's batches, so the lane stores nothing until the callback returns.
Other lanes go on, unless their own callbacks wait.
"""

from __future__ import annotations

import threading
from collections.abc import Hashable, Iterator, Sequence
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import contextmanager
from typing import Protocol

from .._record import Ack
from .._runtime.thread_vars import ThreadVar
from .._server import Error

#: True in a thread that sends batches. Such a thread also runs their callbacks, so it must not wait for records.
is_sender_thread = ThreadVar("oncelog_is_sender_thread", default=False)


class _CertainTimeoutError(RuntimeError, FutureTimeoutError):
    """A wait with a timeout can only end in that timeout. A callback that handles timeouts must catch this too."""


class PendingRecord(Protocol):
    """A record that `send` has taken."""

    queue: Hashable
    ack_or_error: Ack | Error | None


class Callbacks:
    """The callbacks of one producer that are running. `changed` is notified when a record gets a lane or a verdict."""

    def __init__(self, lock: threading.RLock, changed: threading.Condition) -> None:
        self._lock, self._changed = lock, changed
        self._blocked_queues: dict[
            int, tuple[Hashable, ...]
        ] = {}  # lanes, by thread; several if Python can start no threads
        self._awaited: dict[Hashable, PendingRecord] = {}  # what the callback of a lane waits for, without a timeout

    @contextmanager
    def running(self, queue: Hashable) -> Iterator[None]:
        """Notes that this thread runs callbacks of a lane during the block."""
        thread = threading.get_ident()
        outer = self._blocked_queues.get(thread, ())
        try:
            self._blocked_queues[thread] = (*outer, queue)
            yield
        finally:
            if outer:
                self._blocked_queues[thread] = outer
            else:
                self._blocked_queues.pop(thread, None)

    def is_running(self) -> bool:
        """Tells whether the caller is inside a callback."""
        return threading.get_ident() in self._blocked_queues

    def wait_for_all(self, records: Sequence[PendingRecord]) -> None:
        """Like `wait`, but raises before it waits for any record if one of them is already held up."""
        with self._lock:
            for record in records:
                self._raise_if_deadlocked(record, RuntimeError)
            for record in records:
                self.wait(record, None)

    def wait(self, record: PendingRecord, timeout: float | None) -> bool:
        """Waits inside a callback for a record's verdict. Returns False after the timeout."""
        if record.ack_or_error or (timeout is not None and timeout <= 0):
            return bool(record.ack_or_error)

        def is_complete() -> bool:
            # Check each time, because the lookup of its topic moves the record to another lane.
            self._raise_if_deadlocked(record, RuntimeError if timeout is None else _CertainTimeoutError)
            return bool(record.ack_or_error)

        blocked = self._blocked_queues[threading.get_ident()]
        with self._lock:
            try:
                if timeout is None:
                    self._awaited.update(dict.fromkeys(blocked, record))
                return self._changed.wait_for(is_complete, timeout)
            finally:
                for queue in blocked:
                    self._awaited.pop(queue, None)

    def _raise_if_deadlocked(self, record: PendingRecord | None, error_type: type[RuntimeError]) -> None:
        """Follows the waits from a record to its lane's callback, to the record that this one awaits, and so on."""
        blocked, visited = self._blocked_queues[threading.get_ident()], set[Hashable]()
        while record and not record.ack_or_error and record.queue not in visited:
            if record.queue in blocked:
                raise error_type(
                    "a future's callback cannot wait for a record that is sent only after the callback has returned; "
                    "call flush(), close() or result() outside the callback"
                )
            visited.add(record.queue)
            record = self._awaited.get(record.queue)
