"""The partitions that a serial worker holds while its handler is not working on them.

Such a partition has a page that waits for the handler, or is kept until its next records arrive (see claim.py), or
waits for the time of a retry. All pages wait in one queue, wherever they come from, so none can starve the others.
"""

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from .claim import Claims
from .claim_policy import MAX_KEPT
from .lease import PartitionLease, RecordPage


@dataclass
class _Retry:
    """A record that has failed, and that its partition waits for, or the records that were handled behind it."""

    page: RecordPage  # holds only those records
    failures: int
    due: float  # the monotonic time of the next attempt


class PageQueue:
    """Any thread may call it. `lock` guards all of its fields."""

    def __init__(self, claims: Claims) -> None:
        self._claims = claims
        self.lock = threading.RLock()
        self._pages: deque[RecordPage] = deque()
        self._kept: set[PartitionLease] = set()
        self._retries: dict[PartitionLease, _Retry] = {}  # an entry stays while its page is queued and handled

    def add(self, pages: list[RecordPage]) -> None:
        with self.lock:
            self._pages += pages

    def has_pages(self) -> bool:
        return bool(self._pages)

    def pages(self) -> list[RecordPage]:
        with self.lock:
            return list(self._pages)

    def first_page(self) -> RecordPage:
        return self._pages[0]

    def take_first(self) -> RecordPage:
        with self.lock:
            return self._pages.popleft()

    def take_if_fitting(self, free_records: int) -> RecordPage | None:
        """Takes the next page if it fits into this round. A retry never does, since it may delay the others' commit."""
        with self.lock:
            page = self._pages[0] if self._pages else None
            fits = page and len(page.records) <= free_records and page.is_fresh() and not self._is_retry(page)
            return self._pages.popleft() if fits else None

    def keep(self, lease: PartitionLease) -> bool:
        """Notes that a partition waits for its next records. Returns False if too many are kept already."""
        with self.lock:
            if len(self._kept) >= MAX_KEPT:
                return False

            self._kept.add(lease)
            return True

    def is_kept(self, lease: PartitionLease) -> bool:
        return lease in self._kept

    def end_keeping(self, lease: PartitionLease, next_page: RecordPage | None, is_worker_idle: bool) -> None:
        """Queues the next page of a kept partition. Without one, it releases it, or all if the worker is idle."""
        with self.lock:
            if lease not in self._kept:  # it has been released meanwhile
                return

            if next_page:
                self._pages.append(next_page)
                self._kept.remove(lease)
            else:
                self.release(self._kept if is_worker_idle else [lease])

    def schedule_retry(self, page: RecordPage, failures: int, delay: float) -> None:
        with self.lock:
            self._retries[page.lease] = _Retry(page, failures, time.monotonic() + delay)

    def end_retry(self, lease: PartitionLease) -> int:
        """Forgets a partition's retry, if it has one. Returns how often its record had failed before."""
        with self.lock:
            retry = self._retries.pop(lease, None)
            return retry.failures if retry else 0

    def next_retry_time(self) -> float:
        with self.lock:
            return min((retry.due for retry in self._retries.values()), default=math.inf)

    def add_due_retries(self) -> None:
        """Queues the retries that are due, unless earlier ones are still in the queue."""
        now = time.monotonic()
        with self.lock:
            if any(map(self._is_retry, self._pages)):
                return

            for lease, retry in self._retries.items():
                if lease.lost or retry.due <= now:
                    lease.offer.is_wanted = False  # the lease is then overdue, so its round begins with a renewal
                    self._pages.append(retry.page)

    def _is_retry(self, page: RecordPage) -> bool:
        return page.lease in self._retries

    def release(self, leases: Iterable[PartitionLease]) -> None:
        """Releases partitions, all with one request."""
        with self.lock:
            if not (released := set(leases)):
                return

            self._kept -= released
            for lease in released:
                self._claims.end_lease(lease)
            self._claims.send_releases()

    def release_unwanted(self) -> None:
        """Releases the kept partitions that the worker may no longer keep."""
        with self.lock:
            self.release([lease for lease in self._kept if not self._claims.may_keep(lease)])

    def release_all_but_retries(self) -> None:
        with self.lock:
            self.release(self._kept | self._drop_pages(lambda _: True))

    def release_claimed_together(self) -> None:
        """Releases the partitions with a waiting page whose claim has brought other partitions too."""
        self.release(self._drop_pages(lambda lease: lease.is_shared))

    def _drop_pages(self, is_unwanted: Callable[[PartitionLease], bool]) -> set[PartitionLease]:
        """Removes pages from the queue, except retries. Returns their leases."""
        with self.lock:
            dropped = {page.lease for page in self._pages if is_unwanted(page.lease) and not self._is_retry(page)}
            self._pages = deque(page for page in self._pages if page.lease not in dropped)
            return dropped
