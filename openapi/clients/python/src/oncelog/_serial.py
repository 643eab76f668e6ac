"""The loop of a worker that handles one record at a time.

It works in rounds: it calls the handler for the pages that have arrived, and commits them all with one request. A
partition that has caught up is kept, and a thread waits there for its next page. A partition with a backlog is given
back after each round, and so are all while the handler is slow, so that other programs get their share.
"""

from __future__ import annotations

import math
import queue
import threading
import time
from collections import deque
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from ._claims import BUSY_AFTER, KEEP_TIME, MAX_KEPT, WAIT_MS, Claims
from ._job import TURN_BYTES, TURN_TIME, Job, Turn
from ._lease import MAX_PAGE_AGE, Lease, Page
from ._letters import store_first_fit
from ._record import Outgoing
from ._server import Error, blames_content
from ._threads import Pool
from ._window import Progress

_TICK = 0.05  # seconds between two looks at `stop`
_LAST_CLAIM_WAIT = 2.0  # seconds for which a worker that stops waits for the end of its claim
_MAX_REQUESTS = 1_024  # the reads of partitions that were given back go on for a while


@dataclass
class _Retry:
    """A record that has failed. Its partition waits for it."""

    page: Page
    failures: int
    due: float


class Serial:
    def __init__(self, job: Job, claims: Claims) -> None:
        self._job, self._claims = job, claims
        self._requests = Pool("oncelog-worker", _MAX_REQUESTS)
        self._claiming: Future[None] | None = None  # in the background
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
                for retry in list(self._retries.values()):
                    if retry.page.lease.lost or retry.due <= time.monotonic():
                        self._skip_erased(retry.page)
                        self._take_round(retry.page)
                if self._claiming and self._claiming.done():
                    self._claiming.result()
                self._claim()
                if page := self._next_page(self._job.options.max_records):
                    self._take_round(page)
                elif self._claiming:
                    with suppress(queue.Empty):
                        self._wakeups.get(timeout=min(_TICK, self._until_retry()))
        finally:
            self._job.halted = True
            if self._claiming:
                wait([self._claiming], _LAST_CLAIM_WAIT)

    def _until_retry(self) -> float:
        return max(0, min([WAIT_MS / 1000, *(retry.due - time.monotonic() for retry in self._retries.values())]))

    def _is_claiming(self) -> bool:
        """Is also True if a claim has failed. The loop raises its error between two rounds."""
        if self._claiming and self._claiming.done() and not self._claiming.exception():
            self._claiming = None
        return self._claiming is not None

    def _claim(self, in_background: bool = False) -> None:
        """Claims, unless a backlog waits for the handler. If no page can come from elsewhere, this thread waits."""
        with self._lock:
            if self._is_claiming() or self._claims.is_over() or not all(page.is_last for page in self._pages):
                return
            in_background = in_background or bool(self._kept or self._pages)
        if in_background:
            self._claiming = self._requests.run(self._claim_while_quick)
            self._claiming.add_done_callback(lambda _: self._wakeups.put(None))
        else:
            self._queue_claim(round(self._until_retry() * 1000))

    def _claim_while_quick(self) -> None:
        """Gathers the partitions that are nearly caught up, without waiting for a round's commit after each."""
        while (page := self._queue_claim(WAIT_MS)) and page.is_last:
            self._wakeups.put(None)
            is_quick = self._was_quick and time.monotonic() < self._calling_since + BUSY_AFTER
            if not is_quick or not self._claims.may_keep(page.lease) or len(self._claims.held) >= MAX_KEPT:
                return

    def _queue_claim(self, wait_ms: int) -> Page | None:
        if page := self._claims.claim(self._limit, wait_ms):
            with self._lock:
                self._pages.append(page)
        return page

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
                for lease in (*self._kept, *(page.lease for page in self._pages)):
                    self._claims.give_back(lease)
                self._kept.clear()
                self._pages.clear()

    def _next_page(self, room: int) -> Page | None:
        """Takes the oldest page, if it has at most `room` records."""
        with self._lock:
            while self._pages and len(self._pages[0].records) <= room:
                page = self._pages.popleft()
                is_fresh = time.monotonic() < page.arrived + MAX_PAGE_AGE and not page.lease.is_overdue()
                if is_fresh and not page.lease.lost:
                    return page
                self._claims.give_back(page.lease)
        return None

    def _take_round(self, first: Page) -> None:
        """Handles pages and commits them. Then it keeps each partition, gives it back, or retries its record later."""
        turns: list[Turn] = []
        began = self._calling_since = time.monotonic()
        try:
            self._call(first, turns, began)
        except BaseException:  # such as Ctrl-C: what is done is done
            self._job.halted = True
            self._store([Turn(turn.page, turn.results[:]) for turn in turns])
            raise
        finally:
            self._calling_since, self._last_round = math.inf, time.monotonic()
        self._was_quick = self._last_round < began + BUSY_AFTER
        kept = [turn for turn in turns if self._was_quick and self._has_caught_up(turn)]
        if len(kept) == len(turns):  # the next partition need not wait for this commit
            self._claim(in_background=True)
        for turn in turns:  # a slow handler should not fetch records that it will not get to
            done, is_whole = len(turn.results), len(turn.results) == len(turn.page.records)
            self._limit = min(self._job.options.max_records, 2 * (self._limit if is_whole else max(done, 1)))
        self._store(turns)
        for turn in turns:
            self._end_turn(turn, turn in kept)

    def _call(self, page: Page | None, turns: list[Turn], began: float) -> None:
        room, size = self._job.options.max_records, 0
        while page:
            turns.append(turn := Turn(page))
            self._job.call(turn, began + TURN_TIME)
            room, size = room - len(turn.results), size + turn.size
            is_full = size > TURN_BYTES or time.monotonic() > began + BUSY_AFTER or self._job.stopped()
            page = None if is_full else self._next_page(room)

    def _has_caught_up(self, turn: Turn) -> bool:
        page = turn.page
        is_done = page.is_last and not page.closed and len(turn.results) == len(page.records)
        return is_done and self._claims.may_keep(page.lease)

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

    def _end_turn(self, turn: Turn, may_keep: bool) -> None:
        page, lease, failure = turn.page, turn.page.lease, self._job.failure_of(turn)
        earlier = self._retries.pop(lease, None)
        if failure and not lease.lost:
            if self._retry_later(page, failure, 1 + (earlier.failures if earlier else 0)):
                return
        elif may_keep and not lease.lost and len(self._kept) < MAX_KEPT:
            with self._lock:
                self._kept.add(lease)
            self._requests.run(partial(self._watch, lease, page.end))
            return
        self._claims.give_back(lease, bool(page.records), claim_follows=not self._is_claiming())

    def _retry_later(self, page: Page, failure: BaseException, attempt: int) -> bool:
        """Counts a failure at the first record. Returns False if the record has become a dead letter instead."""
        record = page.records[0]
        page.records, page.end, page.is_last = [record], record["offset"] + 1, False
        delay = self._job.count_failure(page.lease, record, attempt, failure)
        if delay is None:
            letter = self._job.letter(page.lease, record, failure)
            store_first_fit(letter.forms, lambda form: self._commit(page, 1, [form]))
            return False
        self._retries[page.lease] = _Retry(page, attempt, time.monotonic() + delay)
        return True

    def _skip_erased(self, page: Page) -> None:
        """Forgets a record that waits for a retry if it has been erased: no handler or dead letter may get it."""
        offset = page.position(0)
        with suppress(Error):  # then the record is tried as usual
            now = self._claims.read(page.lease, offset, 1, 0, deadline=0)
            if now and now.end > offset and all(record["offset"] != offset for record in now.records):
                page.records = []


def _flat(results: list[list[Outgoing]]) -> list[Outgoing]:
    return [result for of_record in results for result in of_record]
