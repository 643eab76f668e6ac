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
from .._server import Error


class _CertainTimeoutError(RuntimeError, FutureTimeoutError):
    """A wait with a timeout can only end in that timeout. A callback that handles timeouts must catch this too."""


class Sent(Protocol):
    """A record that `send` has taken."""

    lane: Hashable
    verdict: Ack | Error | None


class Callbacks:
    """The callbacks of one producer that are running. `changed` is notified when a record gets a lane or a verdict."""

    def __init__(self, lock: threading.RLock, changed: threading.Condition) -> None:
        self._lock, self._changed = lock, changed
        self._held: dict[int, tuple[Hashable, ...]] = {}  # lanes, by thread; several if Python can start no threads
        self._awaited: dict[Hashable, Sent] = {}  # what the callback of a lane waits for, without a timeout

    @contextmanager
    def running(self, lane: Hashable) -> Iterator[None]:
        """Notes that this thread runs callbacks of a lane during the block."""
        thread = threading.get_ident()
        outer = self._held.get(thread, ())
        try:
            self._held[thread] = (*outer, lane)
            yield
        finally:
            if outer:
                self._held[thread] = outer
            else:
                self._held.pop(thread, None)

    def is_running(self) -> bool:
        """Tells whether the caller is inside a callback."""
        return threading.get_ident() in self._held

    def wait_for_all(self, records: Sequence[Sent]) -> None:
        """Like `wait`, but raises before it waits for any record if one of them is already held up."""
        with self._lock:
            for record in records:
                self._raise_if_deadlocked(record, RuntimeError)
            for record in records:
                self.wait(record, None)

    def wait(self, record: Sent, timeout: float | None) -> bool:
        """Waits inside a callback for a record's verdict. Returns False after the timeout."""
        if record.verdict or (timeout is not None and timeout <= 0):
            return bool(record.verdict)

        def is_settled() -> bool:
            # Check each time, because the lookup of its topic moves the record to another lane.
            self._raise_if_deadlocked(record, RuntimeError if timeout is None else _CertainTimeoutError)
            return bool(record.verdict)

        held = self._held[threading.get_ident()]
        with self._lock:
            try:
                if timeout is None:
                    self._awaited.update(dict.fromkeys(held, record))
                return self._changed.wait_for(is_settled, timeout)
            finally:
                for lane in held:
                    self._awaited.pop(lane, None)

    def _raise_if_deadlocked(self, record: Sent | None, error_type: type[RuntimeError]) -> None:
        """Follows the waits from a record to its lane's callback, to the record that this one awaits, and so on."""
        held, visited = self._held[threading.get_ident()], set[Hashable]()
        while record and not record.verdict and record.lane not in visited:
            if record.lane in held:
                raise error_type(
                    "a future's callback cannot wait for a record that is sent only after the callback has returned; "
                    "call flush(), close() or result() outside the callback"
                )
            visited.add(record.lane)
            record = self._awaited.get(record.lane)
