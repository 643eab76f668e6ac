"""Runs the threads that send the queued records.

A queue is busy from its first waiting record until all of its records have results. A busy queue either has a thread
of its own, or takes part in a combined request (see combiner.py). batches.py makes the requests and retries them.
"""

from __future__ import annotations

import math
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial

from .._runtime.logs import reporting
from .._runtime.threads import ThreadPool
from .._server import Error, Server
from .batches import BatchSender, CombinedFailure
from .buffer import SendBuffer
from .callbacks import is_sender_thread
from .combiner import Combiner
from .combiner_request import CombinedBatch
from .completion import Completer
from .future import RecordFuture, wake_tasks
from .partition_queue import PartitionQueue, UnroutedRecords
from .router import Router

_MAX_THREADS = 1_024


class Sender:
    """Owns the set of busy queues, and the threads. It shares the producer's lock and its condition, `changed`.

    At exit, the process waits for this object, to which it holds only a weak reference. The threads keep it alive for
    as long as it has records, even if the program has dropped its client.
    """

    def __init__(
        self,
        lock: threading.RLock,
        changed: threading.Condition,
        server: Server,
        buffer: SendBuffer,
        router: Router,
        batch_sender: BatchSender,
        completer: Completer,
        may_combine: bool,
    ) -> None:
        self._lock, self._changed, self._buffer, self._router = lock, changed, buffer, router
        self._batch_sender, self._completer, self._may_combine = batch_sender, completer, may_combine
        self._busy: set[PartitionQueue] = set()
        self._combiner = Combiner(server, batch_sender, lock, self._busy)
        self.threads = ThreadPool("oncelog", _MAX_THREADS)  #: one for each busy queue or combined request

    def enqueue(self, queue: PartitionQueue, future: RecordFuture) -> None:
        """Adds a record to a queue, and schedules the queue if it was idle. The caller holds the lock.

        After releasing the lock, the caller must call `threads.run_if_threadless`. That sends the record in the
        caller's own thread if Python could start no other, as while the program exits.
        """
        if queue not in self._busy:
            self._combiner.note_busy(len(self._busy) + 1)
            self._schedule(queue)
            self._busy.add(queue)
        future.queue = queue
        queue.waiting.append(future)

    def drain(self, deadline: float = math.inf) -> bool:
        """Waits for all records, including those that their callbacks send. Returns False at the deadline.

        Meanwhile, `send` blocks in the program's other threads.
        """
        timeout = None if deadline == math.inf else max(0, deadline - time.monotonic())
        with self._lock:
            if timeout is not None:
                self._combiner.note_time_left(timeout)
            return self._buffer.block_sends_until(lambda: not self._busy, timeout)

    def is_idle(self) -> bool:
        return self._buffer.is_empty()

    def report_pending(self) -> None:
        self._buffer.report_pending()

    def _schedule(self, queue: PartitionQueue) -> None:
        if not self._offer_to_combiner(queue):
            self._start_thread(partial(self._send_queue, queue))

    def _offer_to_combiner(self, queue: PartitionQueue) -> bool:
        is_candidate = self._may_combine and not isinstance(queue, UnroutedRecords)
        return is_candidate and self._combiner.offer(queue, self._start_collector)

    def _start_collector(self) -> None:
        """Starts a thread that collects the batches for one combined request, and sends it."""
        self._start_thread(self._send_combined)

    def _start_thread(self, work: Callable[[], None]) -> None:
        self.threads.submit(partial(_as_sender_thread, work))

    def _send_queue(self, queue: PartitionQueue) -> None:
        """Sends batches until the queue is empty or the combiner takes it over.

        Records that arrive while one batch is in flight go into the next.
        """
        while True:
            with queue.send_lock:
                if not (batch := self._next_batch(queue)):
                    return
                self._store(queue, batch)

            with self._lock:
                self._combiner.note_busy(len(self._busy))
                if queue.waiting and self._offer_to_combiner(queue):
                    return

    def _next_batch(self, queue: PartitionQueue) -> list[RecordFuture]:
        with self._lock:
            batch = queue.take(queue.batch_length())
            if batch:
                self._busy.add(queue)
            else:
                self._mark_idle(queue)
        return batch

    def _full_batch(self, queue: PartitionQueue) -> list[RecordFuture]:
        """Returns the next batch only if it is full. Sending smaller ones early would just cost more requests."""
        with self._lock:
            length = queue.batch_length()
            return queue.take(length) if length < len(queue.waiting) else []

    def _store(self, queue: PartitionQueue, batch: list[RecordFuture], failure: CombinedFailure | None = None) -> None:
        """Sends a batch and completes its records. Unrouted records are moved to their partitions' queues instead."""
        with _reporting_for(batch):
            if isinstance(queue, UnroutedRecords):
                return self._router.route(queue, batch, self.enqueue)

            for part, results in self._batch_sender.store(queue, batch, partial(self._full_batch, queue), failure):
                if isinstance(results, Error) and not queue.producer_id:
                    part = part + queue.take_overdue(results, self._lock)
                self._completer.complete(queue, part, results)

    def _send_combined(self) -> None:
        """Sends the batches of many queues in one request. A queue whose batch fails continues in its own thread."""
        batches, alone = self._combiner.collect(self._start_collector)
        for queue in alone:
            self._start_thread(partial(self._send_queue, queue))
        if not batches:
            return

        with _reporting_for([future for combined in batches for future in combined.batch]):
            results = self._combiner.post(batches)

        stored: list[RecordFuture] = []
        unfinished: deque[Callable[[], object]] = deque()
        with self._lock:
            self._combiner.note_busy(len(self._busy))
            for combined, result in zip(batches, results, strict=True):
                if isinstance(result, CombinedFailure):
                    self._start_thread(partial(self._store_alone, combined, result))
                    continue

                stored += combined.batch
                acks = combined.queue.advance(len(combined.batch), result)
                if initialized := self._buffer.set_results(combined.batch, acks):
                    unfinished.append(partial(self._run_callbacks_and_release, combined, initialized))
                else:
                    self._release_queue(combined.queue)

        wake_tasks(stored)
        self.threads.run_with_standby(unfinished)  # a slow callback of one partition must not stop the others

    def _store_alone(self, combined: CombinedBatch, failure: CombinedFailure) -> None:
        self._store(combined.queue, combined.batch, failure)
        self._release_queue(combined.queue)

    def _run_callbacks_and_release(self, combined: CombinedBatch, initialized: list[RecordFuture]) -> None:
        with _reporting_for(combined.batch):
            self._completer.run_callbacks(combined.queue, initialized)
        self._release_queue(combined.queue)

    def _release_queue(self, queue: PartitionQueue) -> None:
        """Lets a queue send its next batch, after its batch in a combined request is complete."""
        with self._lock:
            queue.send_lock.release()
            if queue.waiting:
                self._schedule(queue)
            else:
                self._mark_idle(queue)

    def _mark_idle(self, queue: PartitionQueue) -> None:
        self._busy.discard(queue)
        self._router.note_idle(queue)
        self._changed.notify_all()  # wakes `drain`


def _as_sender_thread(work: Callable[[], None]) -> None:
    # The mark is removed afterwards, because the work runs in the program's own thread if Python can start no other.
    before = is_sender_thread.set(True)
    try:
        work()
    finally:
        is_sender_thread.reset(before)


def _reporting_for(batch: list[RecordFuture]) -> AbstractContextManager[None]:
    """Sets how a thread logs while it works on a batch.

    It logs through another thread (see `reporting`). If all records are muted (see `RecordFuture`), it logs nothing.
    """
    return reporting("never" if all(future.muted for future in batch) else "later")
