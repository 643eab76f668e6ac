"""Tracks the records that have no result yet, and limits their number and size."""

from __future__ import annotations

import logging
import threading
from collections import Counter
from collections.abc import Callable, Sequence

from .._acks import Ack
from .._record import Outgoing
from .._runtime.logs import report
from .._server import Error
from .callbacks import is_sender_thread
from .future import NO_CONTENT, RecordFuture

_MAX_PENDING_RECORDS = 10_000  # `send` blocks while this many records have no result


class SendBuffer:
    """The pending records of a producer. It shares the producer's lock and its condition, `changed`.

    A record takes up capacity until it has a result, which is its acknowledgement or its error. It stays pending until
    the callbacks of its future have run too. The records themselves wait in the queues of partition_queue.py.
    """

    def __init__(self, lock: threading.RLock, changed: threading.Condition, max_bytes: int) -> None:
        self._lock, self._changed = lock, changed
        self._free_records, self._free_bytes = _MAX_PENDING_RECORDS, max_bytes
        self._pending: dict[RecordFuture, str] = {}  # the topic of each pending record
        self._draining_threads: list[int] = []  # the threads that are in `block_sends_until`

    def may_add(self) -> bool:
        """Tells whether the calling thread may add a record now. The caller holds the lock.

        Two kinds of caller may exceed the limits, because their wait could never end. A future's callback blocks the
        thread that would free capacity. A signal handler may have interrupted the thread that is draining the buffer.
        """
        if self._free_records > 0 and self._free_bytes > 0 and not self._draining_threads:
            return True
        return is_sender_thread.get() or threading.get_ident() in self._draining_threads

    def add(self, future: RecordFuture, record: Outgoing) -> None:
        """Counts a record that has just been queued. The caller holds the lock."""
        self._pending[future] = record.topic
        # The capacity is reduced last. If Ctrl-C interrupts this method, the buffer may then have too much free
        # capacity. In the opposite order, it could lose capacity permanently, which could block `send`.
        self._free_records -= 1
        self._free_bytes -= len(record.json)

    def set_results(self, batch: list[RecordFuture], results: Sequence[Ack | Error]) -> list[RecordFuture]:
        """Gives records their results, and frees their capacity. The caller holds the lock.

        Returns the futures that the program has used, which may have callbacks. Those stay pending until `remove`.
        """
        initialized = []
        self._free_bytes += sum([len(future.record.json) for future in batch])
        for future, result in zip(batch, results, strict=True):
            future.ack_or_error, future.record = result, NO_CONTENT
            if future.is_initialized:
                initialized.append(future)
            else:
                self._pending.pop(future, None)

        self._free_records += len(batch)
        self._changed.notify_all()
        return initialized

    def remove(self, future: RecordFuture) -> None:
        self._pending.pop(future, None)

    def pending(self, topic: str | None = None) -> list[RecordFuture]:
        """Returns the pending records of one topic, or of all."""
        return [future for future, its_topic in self._pending.copy().items() if topic in (None, its_topic)]

    def is_empty(self) -> bool:
        with self._lock:
            return self._free_records >= _MAX_PENDING_RECORDS

    def block_sends_until(self, is_done: Callable[[], bool], timeout: float | None) -> bool:
        """Makes other threads' sends wait until `is_done`. Returns False after the timeout. Call it under the lock."""
        self._draining_threads.append(threading.get_ident())
        try:
            return self._changed.wait_for(is_done, timeout)
        finally:
            self._draining_threads.remove(threading.get_ident())
            self._changed.notify_all()

    def report_pending(self) -> None:
        """Logs how many records of each topic the program leaves behind. Each record is reported only once."""
        left = {future: topic for future, topic in self._pending.copy().items() if not future.muted}
        for future in left:
            future.muted = True

        reason = "the program was stopped before the server had answered"
        for topic, records in Counter(left.values()).items():
            report_records(topic, records, "perhaps not stored", reason)


def report_records(topic: str, records: int, status: str, reason: object) -> None:
    report(logging.ERROR, "%s: %d %s %s: %s", topic, records, "record" if records == 1 else "records", status, reason)
