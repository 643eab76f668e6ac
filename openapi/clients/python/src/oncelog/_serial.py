"""The loop of a worker that handles one record at a time.

It works in rounds: it calls the handler for the pages that have arrived, and commits them all with one request. A
partition that has caught up is kept, and a thread waits there for its next page. A partition with a backlog is given
back after each round, and so are all while the handler is slow, so that other programs get their share.

Pages wait in one queue, whether they come from a claim, a kept partition or a retry, so none can starve the others.
The thread that calls the handler makes no request itself.
"""

from __future__ import annotations

import math
import queue
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from ._claims import BUSY_AFTER, KEEP_TIME, MAX_KEPT, WAIT_MS, Claims
from ._job import TICK, TURN_BYTES, TURN_TIME, Job, Turn
from ._lease import Lease, Page
from ._letters import store_first_fit
from ._record import Outgoing
from ._server import Error, blames_content
from ._window import Progress


@dataclass
class _Retry:
    """A record that has failed. Its partition waits for it."""

    page: Page
    failures: int
    due: float


class Serial:
    def __init__(self, job: Job, claims: Claims) -> None:
        self._job, self._claims = job, claims
        self._claiming: Future[None] | None = None
        self._claim_ends = 0.0  # when the server stops waiting for a partition
        self._requests: list[Future[None]] = []  # the last that the loop has waited for
        self._retries: dict[Lease, _Retry] = {}
        self._limit = job.options.max_records  # of the next page
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._lock = threading.RLock()  # of the next two
        self._pages: deque[Page] = deque()  # that wait for the handler
        self._kept: set[Lease] = set()  # that wait for their next page
        self._calling_since = math.inf
        self._last_round, self._was_quick = time.monotonic(), False
        claims.on_tick = self._share_if_busy

    def run(self) -> None:
        try:
            while not self._claims.is_over():
                if self._claiming and self._claiming.done():
                    self._claiming.result()
                    self._claiming = None
                self._queue_retries()
                if self._pages:
                    self._take_round()
                else:
                    self._claim()
                    with suppress(queue.Empty):
                        self._wakeups.get(timeout=TICK)
        finally:
            self._job.halted = True
            self._job.wait(*self._requests, self._claiming)

    def _wait_for(self, *requests: Callable[[], None]) -> None:
        self._requests = [self._job.start(one) for one in requests]
        if self._job.wait(*self._requests):
            for one in self._requests:
                one.result()

    def _queue_retries(self) -> None:
        """Retries and claims take turns. Otherwise slow retries would leave no time for any other partition."""
        now = time.monotonic()
        with self._lock:
            is_claim_due = self._claiming and self._claim_ends <= now
            if not is_claim_due and not any(map(self._is_retry, self._pages)):
                self._pages += [one.page for lease, one in self._retries.items() if lease.lost or one.due <= now]

    def _is_retry(self, page: Page) -> bool:
        return page.lease in self._retries

    def _may_claim(self) -> bool:
        """A worker claims unless a backlog or a retry waits for its handler."""
        with self._lock:
            return not self._claiming and not self._claims.is_over() and all(page.is_last for page in self._pages)

    def _claim(self) -> None:
        if self._may_claim():
            self._claim_ends = min([time.monotonic() + WAIT_MS / 1000, *(one.due for one in self._retries.values())])
            self._claiming = self._job.start(self._claim_while_quick)
            self._claiming.add_done_callback(lambda _: self._wakeups.put(None))

    def _claim_while_quick(self) -> None:
        """Gathers the partitions that are nearly caught up, without waiting for a round's commit after each."""
        while page := self._claims.claim(self._limit, max(0, math.ceil((self._claim_ends - time.monotonic()) * 1000))):
            with self._lock:
                self._pages.append(page)
            is_quick = self._was_quick and time.monotonic() < min(self._calling_since + BUSY_AFTER, self._claim_ends)
            if not is_quick or not self._may_keep(page) or len(self._claims.held) >= MAX_KEPT:
                return
            self._wakeups.put(None)

    def _may_keep(self, page: Page) -> bool:
        return page.is_last and not page.closed and self._claims.may_keep(page.lease)

    def _watch(self, lease: Lease, offset: int) -> None:
        """Waits for the next page of a kept partition, or gives it back once the worker has been idle for long."""
        page = None
        try:
            while not page and lease in self._kept and (left := self._last_round + KEEP_TIME - time.monotonic()) > 0:
                page = self._claims.read(lease, offset, self._limit, math.ceil(left * 1000))
                if not page or page.earliest is not None or page.closed:
                    break
                page = page if page.end > offset else None
        finally:  # after an error, too: the claim that gets the partition next reports it
            with self._lock:
                if lease in self._kept and page and page.end > offset:
                    self._pages.append(page)
                else:
                    self._claims.give_back(lease)
                self._kept.discard(lease)
            self._wakeups.put(None)

    def _share_if_busy(self) -> None:
        """Gives back the partitions that a slow call keeps waiting."""
        with self._lock:
            if time.monotonic() > self._calling_since + BUSY_AFTER:
                for lease in self._kept.union(page.lease for page in self._pages).difference(self._retries):
                    self._claims.give_back(lease)
                self._kept.clear()
                self._pages = deque(filter(self._is_retry, self._pages))

    def _renew(self) -> None:
        """Finds out whether overdue leases are still this worker's, before the handler gets their records."""
        with suppress(Error):  # the job has stopped
            self._job.server.retry(self._claims.commits.renew_overdue, math.inf, self._job.stopped)

    def _read_again(self, page: Page) -> None:
        """No handler or dead letter may get a record that has been erased while its page waited."""
        now = self._claims.read(page.lease, page.position(0), max(len(page.records), 1), 0)
        if now and now.earliest is None:
            page.records = [record for record in now.records if record["offset"] < page.end]
            page.end, page.arrived = min(page.end, now.end), now.arrived
        elif not self._is_retry(page):  # the next claim reports trimmed records; one that has failed keeps its attempts
            self._claims.give_back(page.lease)

    def _take_round(self) -> None:
        if any(page.lease.is_overdue() for page in self._pages.copy()):
            self._wait_for(self._renew)
        self._wait_for(*(partial(self._read_again, page) for page in self._pages.copy() if not page.is_fresh()))
        if not self._pages[0].is_fresh():  # it has waited for the reads of the others
            self._wait_for(partial(self._read_again, self._pages[0]))
        turns: list[Turn] = []
        try:
            self._call(turns)
        except BaseException:  # such as Ctrl-C: what is done is done
            self._job.halted = True
            self._wait_for(partial(self._store, [Turn(turn.page, turn.results[:]) for turn in turns]))
            raise
        self._wait_for(partial(self._end_round, turns))

    def _call(self, turns: list[Turn]) -> None:
        """Hands the oldest page to the handler, and the next ones that fit into the same commit."""
        room, size = self._job.options.max_records, 0
        with self._lock:
            page: Page | None = self._pages.popleft()
            began = self._calling_since = time.monotonic()
        try:
            while page:
                turns.append(turn := Turn(page))
                self._job.call(turn, began + TURN_TIME)
                room, size = room - len(turn.results), size + turn.size
                is_full = size > TURN_BYTES or time.monotonic() > began + BUSY_AFTER or self._job.stopped()
                page = None if is_full else self._next_page(room)
        finally:
            with self._lock:
                self._calling_since, self._last_round = math.inf, time.monotonic()
        self._was_quick = self._last_round < began + BUSY_AFTER

    def _next_page(self, room: int) -> Page | None:
        """A retry joins no round: it may be slow again, and would hold up the commit of the others."""
        with self._lock:
            page = self._pages[0] if self._pages else None
            fits = page and len(page.records) <= room and page.is_fresh() and not self._is_retry(page)
            return self._pages.popleft() if fits else None

    def _end_round(self, turns: list[Turn]) -> None:
        """Commits the turns. Then it keeps each partition, gives it back, or retries its record later."""
        kept = []
        for turn in turns:
            if len(turn.results) == len(turn.page.records):
                self._limit = min(self._job.options.max_records, 2 * self._limit)
                if self._was_quick and self._may_keep(turn.page):
                    kept.append(turn)
            elif turn.results:  # a slow handler should not fetch records that it will not get to
                self._limit = min(self._job.options.max_records, 2 * len(turn.results))
        if kept == turns:  # the next partition need not wait for this commit
            self._claim()
        self._store(turns)
        leaving = [turn.page for turn in turns if not self._hold_on(turn, turn in kept)]
        with self._lock:
            for page in leaving:
                self._claims.give_back(page.lease, bool(page.records), claim_follows=self._may_claim())
            self._claim()

    def _store(self, turns: list[Turn]) -> None:
        """Commits what is done, with its results, and removes those records from their pages."""
        moved = [turn for turn in turns if not turn.page.lease.lost and (turn.results or not turn.page.records)]
        parts = {turn.page.lease: (turn.page.position(len(turn.results)), _flat(turn.results)) for turn in moved}
        if not any(results for _, results in parts.values()):
            self._claims.commits.commit({lease: Progress(position) for lease, (position, _) in parts.items()})
        elif len(parts) == 1 or not self._claims.commits.commit_results(parts):
            for turn in moved:
                turn.failure = self._store_in_parts(turn.page, turn.results) or turn.failure
            return
        for turn in moved:
            self._note_committed(turn.page, len(turn.results))

    def _store_in_parts(self, page: Page, results: list[list[Outgoing]]) -> Error | None:
        """Commits the first records of a page with their results, in parts if the server refuses the whole.

        If it refuses the results of a single record, that is a failed attempt where dead letters are kept, and it is
        returned. Otherwise no retry could help, and it is raised.
        """
        if page.lease.lost:
            return None
        try:
            self._commit(page, len(results), _flat(results))
        except Error as error:
            if half := len(results) // 2:
                return self._store_in_parts(page, results[:half]) or self._store_in_parts(page, results[half:])
            if self._job.options.dead_letter_topic and any(results) and blames_content(error):
                return error
            raise
        return None

    def _commit(self, page: Page, done: int, results: list[Outgoing]) -> None:
        if results:
            self._claims.commits.commit_results({page.lease: (page.position(done), results)})
        else:
            self._claims.commits.commit({page.lease: Progress(page.position(done))})
        self._note_committed(page, done)

    def _note_committed(self, page: Page, done: int) -> None:
        if not page.lease.lost:
            page.records = page.records[done:]

    def _hold_on(self, turn: Turn, may_keep: bool) -> bool:
        """Lets a partition wait for a retry or its next page. Returns False if it is to be given back instead."""
        page, lease, failure = turn.page, turn.page.lease, self._job.failure_of(turn)
        earlier = self._retries.pop(lease, None)
        if failure and not lease.lost:
            return self._retry_later(page, failure, 1 + (earlier.failures if earlier else 0))
        if lease.lost or not may_keep or len(self._kept) >= MAX_KEPT:
            return False
        with self._lock:
            self._kept.add(lease)
        self._job.start(partial(self._watch, lease, page.end))
        return True

    def _retry_later(self, page: Page, failure: BaseException, attempt: int) -> bool:
        """Counts a failure at the first record. Returns False if the record has become a dead letter instead."""
        record = page.records[0]
        page.records, page.end, page.is_last = [record], record["offset"] + 1, False
        page.arrived = -math.inf  # so it is read again before each attempt
        delay = self._job.count_failure(page.lease, record, attempt, failure)
        if delay is None:
            letter = self._job.letter(page.lease, record, failure)
            store_first_fit(letter.forms, lambda form: self._commit(page, 1, [form]))
            return False
        self._retries[page.lease] = _Retry(page, attempt, time.monotonic() + delay)
        return True


def _flat(results: list[list[Outgoing]]) -> list[Outgoing]:
    return [result for of_record in results for result in of_record]
