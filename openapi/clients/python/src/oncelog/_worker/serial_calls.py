"""Calls a serial worker's handler for the pages of one round, and notes how long that takes."""

import math
import time

from .claim_policy import BUSY_AFTER, ClaimPolicy
from .job import MAX_ROUND_BYTES, MAX_ROUND_TIME, HandlerBatch, Job
from .lease import RecordPage
from .serial_queue import PageQueue


class RoundCalls:
    """Only the worker's loop runs rounds. The queue's lock guards the batches against the thread that renews leases."""

    def __init__(self, job: Job, policy: ClaimPolicy, queue: PageQueue) -> None:
        self._job, self._policy, self._queue, self._lock = job, policy, queue, queue.lock
        # This round's batches whose commit has not begun. The handler is working on the last one.
        self._batches: list[HandlerBatch] = []
        self._round_began = self._batch_began = math.inf  # both are infinite between two rounds

        self.last_ended = time.monotonic()  #: when the calls of the last round ended
        self.was_quick = False  #: they took less than BUSY_AFTER

    def run_round(self) -> None:
        """Hands the oldest page to the handler, and the next ones that fit into the same commit."""
        free_records, size, partitions = self._job.options.max_records, 0, []
        with self._lock:
            page: RecordPage | None = self._queue.take_first()
            began = self._round_began = time.monotonic()

        try:
            while page:
                batch = self._call_handler(page, began + MAX_ROUND_TIME)
                partitions.append(page.lease.partition)
                free_records -= len(batch.results)
                size += batch.size

                is_full = size > MAX_ROUND_BYTES or self.is_round_slow() or self._job.stopped()
                page = None if is_full else self._queue.take_if_fitting(free_records)
        finally:
            with self._lock:
                self._round_began, self._batch_began, self.last_ended = math.inf, math.inf, time.monotonic()

        self.was_quick = self.last_ended < began + BUSY_AFTER
        self._policy.note_serial_pages(self.last_ended, partitions)

    def _call_handler(self, page: RecordPage, deadline: float) -> HandlerBatch:
        self._job.page_limits.shorten(page)
        batch = HandlerBatch(page)
        with self._lock:
            self._batches.append(batch)
            self._batch_began = time.monotonic()

        self._job.call(batch, deadline)
        if page.records:
            self._policy.note_handler_time(time.monotonic() - self._batch_began)
        return batch

    def is_round_slow(self) -> bool:
        """Tells whether the calls of a round are running, and have taken longer than BUSY_AFTER."""
        return time.monotonic() > self._round_began + BUSY_AFTER

    def take_batches(self) -> list[HandlerBatch]:
        """Returns the batches to commit after the round."""
        batches, self._batches = self._batches, []
        return batches

    def take_batches_before_slow_one(self) -> list[HandlerBatch]:
        """Returns the round's finished batches if the current one is slow, so that they can be committed now."""
        with self._lock:
            if time.monotonic() <= self._batch_began + BUSY_AFTER:
                return []

            finished = self._batches[:-1]
            del self._batches[:-1]
            return finished

    def copy_batches(self) -> list[HandlerBatch]:
        """Returns the finished calls of an interrupted round. A cancelled handler may still change the originals."""
        return [HandlerBatch(batch.page, batch.results[:]) for batch in self._batches]
