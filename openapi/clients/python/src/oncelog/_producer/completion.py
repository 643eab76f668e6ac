"""Gives the futures of records their results, and makes sure that the program learns of each error.

Besides being in the future, an error is kept for `flush` and `close_topic` to raise, and is logged if no caller is
waiting for it. Some errors also stop a named producer (see stop.py).
"""

from __future__ import annotations

import copy
import threading
from collections.abc import Sequence

from .._acks import Ack
from .._runtime.logs import reporting
from .._server import Error
from .._topics import Topics
from .buffer import SendBuffer, report_records
from .callbacks import Callbacks
from .future import RecordFuture, set_future_result, wake_tasks
from .partition_queue import PartitionQueue, UnroutedRecords
from .resume import RecordSkipper
from .stop import StopState


class Completer:
    """Completes futures, and keeps the errors that `flush` and `close_topic` raise. It shares the producer's lock."""

    def __init__(
        self,
        lock: threading.RLock,
        name: str | None,
        topics: Topics,
        skipper: RecordSkipper | None,
        buffer: SendBuffer,
        callbacks: Callbacks,
        stop_state: StopState,
    ) -> None:
        self._lock, self._name, self._topics, self._skipper = lock, name, topics, skipper
        self._buffer, self._callbacks, self._stop_state = buffer, callbacks, stop_state
        self._errors_for_flush: dict[str, Error] = {}  # each topic's first error since the last flush
        self._errors_for_close_topic: dict[str, Error] = {}  # each topic's first error since the last `close_topic`

    def complete(self, queue: PartitionQueue, batch: list[RecordFuture], results: list[Ack] | Error) -> None:
        """Gives the records of a batch their results, and runs their callbacks. Call it without the lock.

        An error that no caller is waiting for is logged, because the program may never call `flush`.
        """
        # A named producer sends nothing more to this partition, so it does not need fresh metadata.
        if isinstance(results, Error) and not self._name:
            self._topics.note_failed_write(queue.topic, queue.partition, results)
        if self._skipper and isinstance(results, Error):
            results = self._skipper.explain(queue.topic, queue.partition, results)

        each: Sequence[Ack | Error] = [results] * len(batch) if isinstance(results, Error) else results
        with self._lock:
            unnoticed = self._note_failure(queue, batch, results) if isinstance(results, Error) else 0
            initialized = self._buffer.set_results(batch, each)

        wake_tasks(batch)
        if initialized:
            self.run_callbacks(queue, initialized)
        if unnoticed and isinstance(results, Error):
            # The thread may have turned logging off, because its first batch had only the client's own log lines.
            with reporting("later"):
                _report_failure(queue.topic, unnoticed, results)

    def run_callbacks(self, queue: PartitionQueue, initialized: list[RecordFuture]) -> None:
        """Completes the futures that `SendBuffer.set_results` has returned. Call it without the lock."""
        with self._callbacks.running(queue):
            for future in initialized:
                set_future_result(future, future.ack_or_error)
                self._buffer.remove(future)

    def abandon(self, future: RecordFuture, topic: str) -> None:
        """Notes that the task that has sent a record was cancelled. Its error now goes to the log and to `flush`."""
        with self._lock:
            future.waiter, future.awaited, future.raised_by_send = None, False, False
            if not isinstance(error := future.ack_or_error, Error):
                return
            self._errors_for_flush.setdefault(topic, error)
        _report_failure(topic, 1, error)

    def take_errors_for_flush(self, topic: str | None) -> list[Error]:
        """Returns and forgets the first error of one topic, or of each. The caller holds the lock."""
        return [self._errors_for_flush.pop(name) for name in list(self._errors_for_flush) if topic in (None, name)]

    def take_error_for_close_topic(self, topic: str) -> Error | None:
        return self._errors_for_close_topic.pop(topic, None)

    def _note_failure(self, queue: PartitionQueue, batch: list[RecordFuture], error: Error) -> int:
        """Keeps a batch's error, and stops the producer if it must. Returns how many records need a line in the log."""
        if isinstance(queue, UnroutedRecords):
            queue.leave_error_to_send(batch)

        # After a failed record, `close_topic` raises the error and leaves the topic open. That is pointless if the
        # topic is already closed or does not exist.
        if error.code in ("topic-closed", "unknown-topic"):
            self._errors_for_close_topic.pop(queue.topic, None)
        else:
            # Raising the original elsewhere gives it a traceback, which would keep records in memory.
            self._errors_for_close_topic.setdefault(queue.topic, copy.copy(error))
        raised_by_send = all(future.raised_by_send for future in batch)
        if not raised_by_send:
            self._errors_for_flush.setdefault(queue.topic, error)

        # A failure in UnroutedRecords belongs to no partition, so a named producer stops completely. It may continue
        # only if `send` raises the error, and the program does not rely on the count of its records.
        state = self._stop_state
        if isinstance(queue, UnroutedRecords) and self._name and (state.counts_records or not raised_by_send):
            queue.failure = queue.failure or error  # later records must not take the failed records' sequence numbers
            state.stop(queue.failure)
        elif self._skipper:
            state.stop(error)
        elif queue.failure and queue.failure.code != "topic-closed":  # a closed topic is the normal end of a stream
            state.warn(f"to partition {queue.partition} of {queue.topic}, and perhaps to others,", queue.failure)
        return sum(not (future.awaited or future.muted) for future in batch)


def _report_failure(topic: str, records: int, error: Error) -> None:
    report_records(topic, records, "not stored" if error.outcome == "not-applied" else "perhaps not stored", error)
