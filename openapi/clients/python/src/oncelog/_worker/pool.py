"""The loop of a worker with `concurrency`.

One thread makes all decisions, and never waits for the server or a handler. Requests and calls run elsewhere, and
report back through its inbox.
"""

from __future__ import annotations

import math
import queue
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from heapq import heapify, heappop, heapreplace
from statistics import median
from typing import TypeVar

from .._record import key_of
from .claim import WAIT_MS, Claims
from .claim_policy import BUSY_AFTER, KEEP_TIME, MAX_KEPT
from .dead_letters import Letter
from .job import TICK, Job, Turn
from .lease import Lease, Page, Stored
from .pool_partition import Share
from .window import may_retry

_T = TypeVar("_T")

_TURN_TIME = 10.0  # seconds after which other partitions, and other programs, get their turn
_MIN_DRAIN = 1.0  # seconds
_COMMIT_PAUSE = 0.1  # seconds from the end of a commit to the next, in which claims get their turn on Kafka
_BUSY_CLAIM_WAIT_MS = 1_000  # a longer claim could bring a partition when no place is free any more
_BRIEF_CALL = 0.02  # seconds; commits do not wait for a call that has taken longer
_MAX_FULL_STEP_DELAY = 0.125  # seconds for which brief calls may put off commits, reads and claims
_TIMED_CALLS = 32
_MAX_PAGE = 1_000  # records

_Slot = tuple[int, str | bytes | int]  # a partition, and a record key or else an offset


@dataclass
class _Call:
    is_retry: bool
    began: float
    waiting: list[tuple[Share, int]] = field(default_factory=list)  # records of later leases that need its slot


class Dispatcher:
    """Keeps up to `concurrency` calls of the handler under way, across the partitions that it claims."""

    def __init__(self, job: Job, claims: Claims) -> None:
        self._job, self._claims, self._places = job, claims, job.options.concurrency
        self._shares: list[Share] = []
        self._calls: dict[_Slot, _Call] = {}  # also those whose lease is lost
        self._durations: deque[float] = deque([0], maxlen=_TIMED_CALLS)
        self._inbox: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._page = min(job.options.max_records, _MAX_PAGE)
        self._claiming, self._claimed_at, self._claim_had_work = False, 0.0, False
        self._committing: list[Share] = []
        self._commit_at = 0.0
        self._last_call = time.monotonic()
        self._last_full_step = -math.inf  # when a step last went on to commits, reads and claims
        self._full_since = math.inf  # since then a ready record has waited for a place
        self._spared_at = -math.inf  # when a drain last began before the end of a turn
        self._error: BaseException | None = None

    def run(self) -> None:
        while not self._job.halted or self._calls or ((self._shares or self._claiming) and not self._job.is_late()):
            self._step()
            with suppress(queue.Empty):
                self._take(self._inbox.get(timeout=TICK))
                for _ in range(self._inbox.qsize()):
                    self._take(self._inbox.get())
        if self._error:
            raise self._error

    def _take(self, report: Callable[[], None]) -> None:
        """After an error, the worker still waits for its calls and commits them."""
        try:
            report()
        except BaseException as error:
            self._job.halted, self._error = True, self._error or error

    def _when_done(self, future: Future[_T], then: Callable[[Future[_T]], None]) -> None:
        future.add_done_callback(lambda _: self._inbox.put(partial(then, future)))

    def _step(self) -> None:
        if self._claims.is_over():
            self._job.halted = True

        if self._continue_fast_calls():
            return

        self._last_full_step, held = time.monotonic(), len(self._shares)
        for share in list(self._shares):
            share.tick()
            self._consider_leaving(share)

        free_places = self._start_calls()
        for share in self._shares:
            self._read(share, free_places > 0)
        if not self._committing:
            self._commit()

        if self._wants_claim(free_places > 0):
            self._claim(free_places)
        elif len(self._shares) < held:
            self._claims.release_now()

    def _continue_fast_calls(self) -> bool:
        """Starts a fast handler's next calls. Returns whether the rest of the step should wait for them.

        A commit after the first few calls of a wide claim would make all other partitions wait for a second write
        before their release. Checking hundreds of partitions after every few calls also costs more than the calls.
        """
        now = time.monotonic()
        is_full_step_due = self._job.halted or now > self._last_full_step + _MAX_FULL_STEP_DELAY
        if is_full_step_due or not self._claims.policy.shares_commits(now):
            return False

        self._start_calls()
        return any(now < call.began + _BRIEF_CALL for call in self._calls.values())

    def _start_calls(self) -> int:
        """Returns how many places are still free."""
        free_places = self._fill_places()
        for share in self._shares:
            for record, is_retry in share.startable():
                self._call(share, record, is_retry)
        return free_places

    def _consider_leaving(self, share: Share) -> None:
        """Decides whether a partition is to be given back, and does that once its calls are committed."""
        now = time.monotonic()
        if share.lease.lost or self._job.halted:
            share.leaving_since = now
            share.unread.clear()
        elif share.is_idle():
            share.leaving_since = None if share.leaving_since is None and self._keeps(share, now) else now
        elif share.lease.is_shared and self._leaves_early(share, now):
            share.leaving_since = now
        elif share.leaving_since is None:
            if now > share.turn_began + _TURN_TIME and self._may_drain(share, now):
                share.leaving_since = now
            elif self._can_spare(share, now) and self._may_drain(share, now):
                share.leaving_since = self._spared_at = now
        elif (share.places() or share.window.failing) and not self._may_drain(share, now):
            share.leaving_since, share.turn_began = None, now
        is_through = share.leaving_since is not None and not (share.places() or share.letters or share.changed)
        if (is_through or share.lease.lost) and share not in self._committing:
            self._shares.remove(share)
            self._claims.give_back(share.lease, bool(share.window) or share.committed != share.window.progress())

    def _leaves_early(self, share: Share, now: float) -> bool:
        """Tells whether a partition that was claimed together with others should go before the end of its turn."""
        if self._claims.blocks_releases(share.lease):
            return now < next(iter(share.calls.values()), now) + _MIN_DRAIN
        if now < max(self._full_since, share.turn_began) + BUSY_AFTER or share.places() or share.window.failing:
            return False

        # It was claimed for a faster handler, and now waits for a place.
        return share.first_call_at > now or now > self._last_call + BUSY_AFTER

    def _can_spare(self, share: Share, now: float) -> bool:
        """Tells whether a partition that was claimed with others should be drained before its turn ends.

        That is so if it waits for a place, while the other waiting partitions have two records for each place.
        """
        is_candidate = share.lease.is_shared and now > max(self._full_since, share.turn_began + BUSY_AFTER)
        if not (is_candidate and self._claims.policy.shares_backlog_early() and share.can_start(False)):
            return False

        waiting = (other for other in self._shares if other is not share and other.can_start(False))
        return sum(len(other.window) for other in waiting) >= 2 * self._places

    def _keeps(self, idle: Share, now: float) -> bool:
        if idle.closed or not self._claims.may_keep(idle.lease):
            return False

        is_wanted = now < self._last_call + KEEP_TIME and now < self._full_since + BUSY_AFTER
        is_spare = len(self._shares) > MAX_KEPT and sum(map(Share.is_idle, self._shares)) > MAX_KEPT
        is_spare = is_spare and not any(map(Share.is_idle, self._shares[self._shares.index(idle) + 1 :]))
        return is_wanted and not is_spare

    def _may_drain(self, share: Share, now: float) -> bool:
        """Tells whether a partition that has had its turn may stop starting calls, so that it can be given back.

        A drain stalls all keys of the partition, so it needs other work, and never waits for a slow call. A partition
        that has records and no holder is claimed within a turn, and is then such work. A partition with a failing
        record or a long run stays, because its next holder would count the attempts, or read the run, from the start.
        """
        if share.window.failing or share.is_reading_past_a_run():
            return False
        staying = (other for other in self._shares if other is not share and other.leaving_since is None)
        if all(map(Share.is_idle, staying)):
            return False
        since = min(next(iter(share.calls.values()), now), share.leaving_since or now)
        return now < since + max(_MIN_DRAIN, 2 * median(self._durations))

    def _fill_places(self) -> int:
        """Gives each free place to the partition that has the fewest. Returns how many are still free."""
        unread = [is_retry for share in self._shares for is_retry in share.unread.values()]
        free = self._places - len(self._calls) - len(unread)
        retrying = sum(unread) + sum([call.is_retry for call in self._calls.values()])

        # Searching hundreds of partitions again for each place would take longer than a fast handler's call.
        candidates = [(share.places(), i, share) for i, share in enumerate(self._shares) if share.can_start(True)]
        heapify(candidates)
        while candidates:
            places, i, share = candidates[0]
            retries_too = may_retry(retrying, self._places)
            if not share.can_start(retries_too):
                heappop(candidates)
                continue
            if not free:
                break

            retrying += share.take_place(retries_too)
            heapreplace(candidates, (places + 1, i, share))
            free -= 1

        self._full_since = min(self._full_since, time.monotonic()) if candidates else math.inf
        return free

    def _wants_claim(self, has_place: bool) -> bool:
        """Claims if a place is free, and once a turn. While claims find work, it fills each place with a partition."""
        if self._claiming or self._claims.is_over():
            return False
        if has_place or time.monotonic() > self._claimed_at + _TURN_TIME:
            return True
        if time.monotonic() < self._spared_at + _MIN_DRAIN:
            return False  # the claim would take back the partitions that it releases
        return self._claim_had_work and sum(not share.is_idle() for share in self._shares) < self._places

    def _claim(self, free_places: int) -> None:
        def claimed(future: Future[list[Page]]) -> None:
            self._claiming, self._claimed_at = False, time.monotonic()
            self._claim_had_work = bool(pages := future.result())
            for page in pages:
                assumes_end = self._claims.policy.assumes_end(
                    self._claimed_at, len(page.records), may_be_cut=not page.is_last, ends_response=page is pages[-1]
                )
                self._shares.append(Share(page, self._job.max_ranges, assumes_end))

        wait_ms = 0 if not free_places else _BUSY_CLAIM_WAIT_MS if self._calls else WAIT_MS
        if time.monotonic() < min(self._full_since, self._last_call) + BUSY_AFTER:
            free_places = max(free_places, 1)  # quick calls will have ended before the response arrives

        self._claiming = True
        self._when_done(self._job.start(partial(self._claims.claim, self._page, wait_ms, free_places)), claimed)

    def _read(self, share: Share, has_place: bool) -> None:
        def read_on(future: Future[Page | None]) -> None:
            share.reading_on = False
            if page := self._page_of(share, future):
                share.read_on(page)

        def read_again(wanted: range, future: Future[Page | None]) -> None:
            share.reading_again.remove(wanted)
            if page := self._page_of(share, future):
                share.read_again(wanted.start, page)

        def start(offset: int, limit: int, wait_ms: int) -> Future[Page | None]:
            return self._job.start(partial(self._claims.read, share.lease, offset, limit, wait_ms))

        may_read_on = not share.at_end or self._claims.policy.may_read_on(time.monotonic(), share.first_call_at)
        if may_read_on and (limit := share.next_read(self._places, has_place, self._page)):
            share.reading_on = True
            wait = self._claims.policy.read_wait(time.monotonic(), share.first_call_at) if share.at_end else 0
            self._when_done(start(share.window.next, limit, round(wait * 1000)), read_on)
        while wanted := share.next_second_read(self._page):
            share.reading_again.append(wanted)
            self._when_done(start(wanted.start, len(wanted), 0), partial(read_again, wanted))

    def _page_of(self, share: Share, read: Future[Page | None]) -> Page | None:
        page = read.result() if share in self._shares else None
        if page and page.earliest is not None:
            self._claims.report_trimmed(share.lease.partition, share.trim(page.earliest))
            return None
        return page

    def _call(self, share: Share, record: Stored, is_retry: bool) -> None:
        """Hands a record to the handler, unless a call under a lease that is lost still has its key."""
        offset, key = record["offset"], key_of(record)
        slot = share.lease.partition, offset if key is None else key
        if old := self._calls.get(slot):
            share.window.postpone(offset)
            old.waiting.append((share, offset))
            return
        share.calls[offset] = self._last_call = time.monotonic()
        self._calls[slot] = _Call(is_retry, self._last_call)
        turn = Turn(Page(share.lease, [record], offset + 1))
        self._when_done(self._job.start_call(turn), partial(self._called, share, slot, turn))

    def _called(self, share: Share, slot: _Slot, turn: Turn, running: Future[None]) -> None:
        [record], job, window = turn.page.records, self._job, share.window
        offset, self._last_call = record["offset"], time.monotonic()
        self._durations.append(self._last_call - share.calls.pop(offset))
        self._claims.policy.note_handler_time(turn.took)
        for later, waiting in self._calls.pop(slot).waiting:
            later.window.wake(waiting)
        if turn.results:
            window.finish(offset, accepted=True)
            share.changed = True
        elif failure := job.failure_of(turn):
            window.fail(offset)
            if share.lease.lost:
                return
            delay = job.count_failure(share.lease, record, window.failures(offset), failure, window.sheds(offset))
            if delay is None:
                share.letters[offset] = job.letter(share.lease, record, window.failures(offset), failure)
            else:
                share.retry(offset, delay, lifts_brake=job.producer_error(failure) is not None)
        else:  # the partition is being left, or the call has raised something like SystemExit
            running.result()

    def _commit(self) -> None:
        """Commits all partitions with one request, and then stores the letters that are due."""

        def is_urgent(share: Share) -> bool:
            return bool(share.letters) or (share.leaving_since is not None and share.changed and not share.places())

        if time.monotonic() < self._commit_at and not any(map(is_urgent, self._shares)):
            return
        shares = [share for share in self._shares if not share.lease.lost]
        progress = {share.lease: reached for share in shares if (reached := share.take_progress(is_urgent(share)))}
        due = {share.lease: list(share.letters.values()) for share in shares if share.letters}
        self._committing = [share for share in shares if share.lease in progress or share.lease in due]
        if self._committing:
            commit = partial(self._claims.commits.commit_letters, progress, due)
            self._when_done(self._job.start(commit), partial(self._committed, due))

    def _committed(self, due: dict[Lease, list[Letter]], future: Future[set[Letter]]) -> None:
        shares, self._committing, self._commit_at = self._committing, [], time.monotonic() + _COMMIT_PAUSE
        stored = set() if future.exception() else future.result()
        for share in shares:
            if share.lease.lost:
                share.committed = None
            for letter in due.get(share.lease, ()):
                del share.letters[letter.offset]
                if letter in stored:
                    share.window.give_up(letter.offset)
                    share.changed = True
                else:  # if it has been erased, the read before its next attempt shows that
                    share.retry(letter.offset, self._job.delay_after(share.window.failures(letter.offset)))
        future.result()
