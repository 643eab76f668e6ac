"""Commits the calls of a serial worker, and decides what becomes of their partitions.

A call can fail after later calls have been made, because one of its sends has failed. The partition is then held until
those later calls are committed too, so that no worker repeats them. Only those with the failed call's record key are
made again.
"""

import math

from .claim import Claims
from .job import HandlerBatch, Job
from .lease import PartitionLease
from .ranges import ranges_of
from .results import RoundCommit
from .serial_fetch import PageFetcher
from .serial_queue import PageQueue
from .window import Progress


class BatchFinisher:
    """Its methods make requests, so only background threads call them. It has no state of its own."""

    def __init__(self, job: Job, claims: Claims, queue: PageQueue, fetcher: PageFetcher) -> None:
        self._job, self._claims, self._queue, self._fetcher = job, claims, queue, fetcher

    def finish(self, batches: list[HandlerBatch], to_keep: set[HandlerBatch]) -> None:
        """Commits the batches. Then it keeps each partition, releases it, or schedules a retry of its failed record."""
        self.commit(batches)
        for batch in batches:
            if not self._keep_or_retry(batch, batch in to_keep):
                self._claims.end_lease(batch.page.lease, uncommitted=bool(batch.page.records))

    def commit(self, batches: list[HandlerBatch]) -> None:
        RoundCommit(self._job, self._claims.commits).store([batch for batch in batches if not batch.page.lease.lost])

    def commit_later_calls(self, leases: list[PartitionLease]) -> None:
        """Marks the finished calls behind a failed one as done, so that the next holder does not repeat them."""
        self._claims.commits.commit({lease: _progress_with_later_calls(lease) for lease in leases})
        for lease in leases:
            self._claims.end_lease(lease, uncommitted=True)

    def _keep_or_retry(self, batch: HandlerBatch, may_keep: bool) -> bool:
        """Lets a partition wait for a retry or for its next page. Returns False if it must be released instead."""
        lease, failure = batch.page.lease, self._job.failure_of(batch)
        earlier_failures = self._queue.end_retry(lease)
        if failure and not lease.lost and self._retry_later(batch, failure, earlier_failures + 1):
            return True

        if lease.lost:  # also if storing a dead letter has just shown that
            return False
        if lease.later_calls:
            return self._catch_up(lease)
        return not failure and may_keep and self._fetcher.keep(lease, batch.page.end)

    def _retry_later(self, batch: HandlerBatch, failure: BaseException, attempt: int) -> bool:
        """Schedules a retry of the page's first record. Returns False if that has become a dead letter instead."""
        page, record = batch.page, batch.page.records[0]
        page.records, page.end, page.is_last = [record], record["offset"] + 1, False
        # This has the page read again. The record may be gone by then, or the handler may have changed its value.
        page.arrived = -math.inf

        delay = self._job.count_failure(page.lease, record, attempt, failure)
        if delay is None:
            dead_letter = self._job.dead_letter(page.lease, record, attempt, failure)
            RoundCommit(self._job, self._claims.commits).store_dead_letter(batch, dead_letter)
            return False

        self._job.offers.make_if_unproven(page.lease.offer)
        self._queue.schedule_retry(page, attempt, delay)
        return True

    def _catch_up(self, lease: PartitionLease) -> bool:
        """Queues the records up to the last of the lease's later calls. Returns False if it must be released."""
        end = max(lease.later_calls) + 1
        limit = min(end - lease.position, self._job.options.max_records)
        page = self._fetcher.read_again(lease, lease.position, end, limit) if limit > 0 else None
        if page:
            self._queue.schedule_retry(page, failures=0, delay=0)
        return page is not None


def _progress_with_later_calls(lease: PartitionLease) -> Progress:
    """Returns what can be committed without a transaction. Results must be stored in order, so those calls cannot."""
    finished = {offset for offset, results in lease.later_calls.items() if results == []}
    position = lease.position
    while position in finished:
        position += 1
    return Progress(position, ranges_of(sorted(offset for offset in finished if offset > position)))
