"""Gets the pages of a serial worker: it claims partitions, polls those that are kept, and reads pages again."""

import math
import time
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue

from .claim import WAIT_MS, Claims
from .claim_policy import KEEP_TIME, MAX_KEPT
from .job import TICK, HandlerBatch, Job
from .lease import PartitionLease, RecordPage
from .serial_calls import RoundCalls
from .serial_queue import PageQueue


class PageFetcher:
    """Claims and polls run in background threads, which put their pages into the queue and wake the worker's loop.

    It needs no lock, because its fields are changed only by that loop, and by the thread that the loop waits for.
    """

    def __init__(self, job: Job, claims: Claims, queue: PageQueue, calls: RoundCalls) -> None:
        self._job, self._claims, self._queue, self._calls = job, claims, queue, calls
        self.claiming: Future[None] | None = None
        self._claim_ends = 0.0  # when that claim stops waiting for a partition
        self._page_size = job.options.max_records  # the most records in the next page
        self._wakeups: SimpleQueue[None] = SimpleQueue()

    def wait_briefly(self) -> None:
        """Waits until a claim or a poll has brought something or has ended, but for TICK at most."""
        with suppress(Empty):
            self._wakeups.get(timeout=TICK)

    def adjust_page_size(self, batches: list[HandlerBatch]) -> None:
        """Adapts to the calls of a round, because a slow handler should not fetch records that it will not get to."""
        max_records = self._job.options.max_records
        for batch in batches:
            if len(batch.results) == len(batch.page.records):
                self._page_size = min(max_records, 2 * self._page_size)
            elif batch.results:
                self._page_size = min(max_records, 2 * len(batch.results))

    def start_claim(self) -> bool:
        """Starts a claim in the background. Returns False if the worker may not claim now."""
        if not self._may_claim():
            return False

        self._claim_ends = min(time.monotonic() + WAIT_MS / 1000, self._queue.next_retry_time())
        self.claiming = self._job.start(self._claim_while_quick)
        self.claiming.add_done_callback(lambda _: self._wakeups.put(None))
        return True

    def check_claim(self) -> None:
        """Forgets a claim that has ended, or raises its error."""
        if self.claiming and self.claiming.done():
            self.claiming.result()
            self.claiming = None

    def is_claim_due(self) -> bool:
        """Tells whether a claim is in flight that no longer waits for a partition, so that its response is due."""
        return self.claiming is not None and self._claim_ends <= time.monotonic()

    def _may_claim(self) -> bool:
        """Tells whether to claim now. A worker does not claim while a backlog or a retry waits for its handler.

        If it keeps no partitions, it first handles all pages, because each claim could add hundreds more.
        """
        if self.claiming or self._claims.is_over():
            return False
        if not self._claims.policy.keeps_idle_partitions(time.monotonic()):
            return not self._queue.has_pages()
        return all(page.is_last for page in self._queue.pages())

    def _claim_while_quick(self) -> None:
        """Claims one nearly caught-up partition after another, without waiting for a round's commit in between."""
        while pages := self._claims.claim(self._page_size, _milliseconds_until(self._claim_ends)):
            self._queue.add(pages)
            if not self._may_claim_after(pages):
                return
            self._wakeups.put(None)

    def _may_claim_after(self, pages: list[RecordPage]) -> bool:
        # After a worker has crashed, the server hands its partitions out in smaller groups, to isolate the record that
        # may have caused the crash. If those groups came together in one round, that record would again keep all of
        # them from being committed.
        if len(pages) > 1:
            return False

        is_handler_quick = self._calls.was_quick and not self._calls.is_round_slow()
        has_time = time.monotonic() < self._claim_ends
        return is_handler_quick and has_time and self.may_keep(pages[0]) and len(self._claims.held) < MAX_KEPT

    def may_keep(self, page: RecordPage) -> bool:
        """Tells whether a partition has caught up after this page, and the worker may wait for its next records."""
        return page.is_last and not page.closed and self._claims.may_keep(page.lease)

    def keep(self, lease: PartitionLease, offset: int) -> bool:
        """Starts to wait for a partition's records from `offset` on. Returns False if it must be released instead."""
        if not self._queue.keep(lease):
            return False

        self._job.start(partial(self._await_next_page, lease, offset))
        return True

    def _await_next_page(self, lease: PartitionLease, offset: int) -> None:
        page = None
        try:
            page = self._poll(lease, offset)
        finally:  # an error is dropped, because the next claim of the partition reports it
            self._queue.end_keeping(lease, page, is_worker_idle=time.monotonic() >= self._idle_at())
            self._wakeups.put(None)

    def _poll(self, lease: PartitionLease, offset: int) -> RecordPage | None:
        """Reads with long polls until a page arrives. Returns None if none will, or the worker has become idle."""
        while self._queue.is_kept(lease) and (wait_ms := _milliseconds_until(self._idle_at())):
            page = self._claims.read(lease, offset, self._page_size, wait_ms)
            if page and page.end > offset:
                return page
            if not page or page.earliest is not None or page.closed:
                return None
        return None

    def _idle_at(self) -> float:
        """Returns when the worker releases the partitions that it keeps, unless it has another round before."""
        return self._calls.last_ended + KEEP_TIME

    def refresh(self, page: RecordPage) -> None:
        """Reads an old page again, so that no handler or dead letter gets a record that has been erased meanwhile."""
        if fresh := self.read_again(page.lease, page.position(0), page.end, max(len(page.records), 1)):
            page.records, page.end, page.arrived = fresh.records, fresh.end, fresh.arrived
        else:
            self._queue.release([page.lease])

    def read_again(self, lease: PartitionLease, first: int, end: int, limit: int) -> RecordPage | None:
        """Reads up to `limit` records from `first` to before `end`. Returns None if the partition must be released."""
        page = self._claims.read(lease, first, limit, 0)
        if not page or page.earliest is not None:  # the next claim reports trimmed records
            return None
        return RecordPage(lease, [record for record in page.records if record["offset"] < end], min(end, page.end))


def _milliseconds_until(moment: float) -> int:
    return max(0, math.ceil((moment - time.monotonic()) * 1000))
