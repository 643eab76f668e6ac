"""A worker's commits and renewals.

A write takes as long for many partitions as for one, so they share a request. If the server refuses it, each partition
is committed by itself, which shows whose lease is lost. A worker has one commit under way at a time.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import wait
from contextlib import suppress
from functools import partial
from typing import Any

from ._job import Job
from ._lease import REPLACED, Lease
from ._letters import Letter, store_first_fit
from ._ranges import parse_ranges, ranges_text
from ._record import Outgoing
from ._server import Error, pause
from ._threads import Pool
from ._window import Progress

_LAST_COMMIT_TIME = 5.0  # seconds for which a worker that stops tries to commit what it has done
_ADOPTION_WAIT = 1.0  # seconds
_RENEW_AT, _RIDE_ALONG_AT = 1 / 3, 1 / 6  # parts of a lease
_MAX_LETTERS, _MAX_LETTER_BYTES = 100, 256 << 10  # in one transaction
_MAX_LETTER_REQUESTS = 16
_FENCED = ("consumer-fenced", "unknown-consumer", "offset-behind")


class Commits:
    def __init__(self, job: Job, held: list[Lease], claiming: threading.Event) -> None:
        self._job, self._server, self._held, self._claiming = job, job.server, held, claiming
        self._lock = threading.RLock()
        self._requests = Pool("oncelog-worker", _MAX_LETTER_REQUESTS)
        self._stopped_at = math.inf

    def commit(self, progress: Mapping[Lease, Progress]) -> None:
        """Commits the progress of leases. If one is fenced, it sets that lease's `lost`."""
        with self._lock:
            progress = {lease: reached for lease, reached in progress.items() if not lease.lost}
            if not progress or self._commit_together({**self._renewals(_RIDE_ALONG_AT), **progress}):
                return
            for lease, reached in progress.items():
                self._commit_alone(lease, reached)
            with suppress(Error):  # a lease among these that is lost would spoil each later request too
                self._renew_each()

    def renew(self, blocking: bool) -> None:
        """Tries once to renew the leases, if one of them needs it. Raises if the server does not answer."""
        if not self._renewals(_RENEW_AT) or not self._lock.acquire(blocking):
            return
        try:
            if self._renewals(_RENEW_AT) and not self._commit_together(self._renewals(_RIDE_ALONG_AT)):
                self._renew_each()
        finally:
            self._lock.release()

    def _renew_each(self) -> None:
        for lease, reached in self._renewals(_RIDE_ALONG_AT).items():
            self._commit_alone(lease, reached, is_renewal=True)

    def _renewals(self, age: float) -> dict[Lease, Progress]:
        return {lease: Progress(lease.position) for lease in list(self._held) if not lease.lost and lease.age() > age}

    def _commit_together(self, progress: Mapping[Lease, Progress]) -> bool:
        if len(progress) < 2:
            return False
        began, timeout = time.monotonic(), next(iter(progress)).ttl * _RENEW_AT
        commits = [self._in_transaction(lease, reached) for lease, reached in progress.items()]
        try:
            self._server.attempt("POST", "/transactions", "appends", json={"commits": commits}, timeout=timeout)
        except Error:
            return False
        for lease, reached in progress.items():
            _confirm(lease, reached, began)
        return True

    def _commit_alone(self, lease: Lease, reached: Progress, is_renewal: bool = False) -> None:
        began, generation, url = time.monotonic(), lease.generation, f"{self._job.url}/partitions/{lease.partition}"
        deadline, more = (0, {"timeout": lease.ttl * _RENEW_AT}) if is_renewal else (math.inf, {})
        try:
            self._server.call("PUT", url, "nextOffset", deadline, self._is_late, json=_body(lease, reached), **more)
        except Error as error:
            if reached.done and error.code == "invalid-argument":  # the server has no room for the ranges
                self._commit_alone(lease, Progress(reached.position))
            elif error.code in _FENCED and self._is_adopted(lease, generation):
                self._commit_alone(lease, reached, is_renewal)
            elif is_renewal and error.retryable:
                raise
            elif is_renewal or error.code in REPLACED:
                lease.lost = lease.lost or error  # the next claim reports what is wrong
            else:
                _lose_or_raise(lease, error)
        else:
            _confirm(lease, reached, began)

    def _is_adopted(self, lease: Lease, generation: int) -> bool:
        """After an outage, the worker's own waiting claim may have fenced the commit. It then adopts the lease."""
        if lease.is_overdue():
            pause(_ADOPTION_WAIT, lambda: not self._claiming.is_set())
        return lease.generation != generation and not lease.lost

    def commit_results(self, results: Mapping[Lease, tuple[int, Sequence[Outgoing]]]) -> bool:
        """Stores the results of leases, and commits their positions, all or nothing.

        Raises if the server would never take the results of a single lease. If it refuses those of several, it returns
        False, and the caller has to commit each by itself.
        """
        with self._lock:
            began = time.monotonic()
            parts = [(self._in_transaction(lease, Progress(at)), records) for lease, (at, records) in results.items()]
            try:
                self._job.writer.commit(parts, self._is_late)
            except Error as error:
                if len(results) > 1 and _is_refusal(error):
                    return False
                for lease in results:
                    _lose_or_raise(lease, error)
            else:
                for lease, (position, _) in results.items():
                    _confirm(lease, Progress(position), began)
            return True

    def commit_letters(self, progress: Mapping[Lease, Progress], due: Mapping[Lease, list[Letter]]) -> set[Letter]:
        """Commits the progress, and then each partition's letters with their offsets as done. Returns those stored.

        The server refuses such a transaction if an offset is done already, so no record gets two letters.
        """
        with self._lock:
            self.commit(progress)
            stores = [self._requests.run(partial(self._store_letters, *of_lease)) for of_lease in due.items()]
            wait(stores)
            return {letter for store in stores for letter in store.result()}

    def _store_letters(self, lease: Lease, letters: list[Letter]) -> list[Letter]:
        stored = []
        for group in _groups(letters, _MAX_LETTERS if self._job.takes_several_letters else 1):
            if len(group) > 1 and not lease.lost:
                with suppress(Error):
                    self._send_letters(lease, {letter.offset: letter.forms[0] for letter in group})
                    stored += group
                    continue
            stored += [letter for letter in group if not lease.lost and self._store_letter(lease, letter)]
        return stored

    def _store_letter(self, lease: Lease, letter: Letter) -> bool:
        try:
            store_first_fit(letter.forms, lambda form: self._send_letters(lease, {letter.offset: form}))
        except Error as error:
            if error.code != "invalid-argument" and not _may_be_fenced(error):
                raise
            return self._is_done(lease, letter.offset, error)
        return True

    def _send_letters(self, lease: Lease, letters: Mapping[int, Outgoing]) -> None:
        reached = Progress(lease.position, tuple((offset, offset) for offset in sorted(letters)))
        self._job.writer.commit([(self._in_transaction(lease, reached), list(letters.values()))], self._is_late)

    def _is_done(self, lease: Lease, offset: int, refusal: Error) -> bool:
        """Finds out what has become of a letter. "Fenced" is also the answer if its record has been erased."""
        try:
            consumer = self._server.call("GET", self._job.url, "partitions", math.inf, self._is_late)
        except Error as error:
            _lose_or_raise(lease, error)
            return False
        for now in consumer["partitions"]:
            if (now["partition"], now["generation"]) == (lease.partition, lease.generation):
                ranges = parse_ranges(now.get("done", ""))
                return offset < now["nextOffset"] or any(first <= offset <= last for first, last in ranges)
        lease.lost = lease.lost or refusal
        return False

    def _in_transaction(self, lease: Lease, reached: Progress) -> dict[str, Any]:
        whose = {"topic": self._job.topic, "consumer": self._job.consumer, "partition": lease.partition}
        return {**whose, **_body(lease, reached)}

    def _is_late(self) -> bool:
        if self._job.stopped():
            self._stopped_at = min(self._stopped_at, time.monotonic())
        return time.monotonic() > self._stopped_at + _LAST_COMMIT_TIME


def _body(lease: Lease, reached: Progress) -> dict[str, Any]:
    """The server adds a commit's ranges to those that it has, so only the new ones are sent."""
    lease.sent = max(lease.sent, reached.position)
    body: dict[str, Any] = {"nextOffset": reached.position, "generation": lease.generation}
    if done := ranges_text(one for one in reached.done if one not in lease.confirmed):
        body["done"] = done
    return body


def _confirm(lease: Lease, reached: Progress, began: float) -> None:
    lease.position, lease.renewed = reached.position, began
    if reached.done:
        lease.confirmed = frozenset(reached.done)


def _groups(letters: list[Letter], most: int) -> Iterator[list[Letter]]:
    group, size = list[Letter](), 0
    for letter in letters:
        length = len(letter.forms[0].json)
        if group and (len(group) == most or size + length > _MAX_LETTER_BYTES):
            yield group
            group, size = [], 0
        group.append(letter)
        size += length
    yield group


def _is_refusal(error: Error) -> bool:
    return not error.retryable and (error.outcome == "not-applied" or error.code == "foreign-answer")


def _may_be_fenced(error: Error) -> bool:
    """Is False for a commit that the server will never take."""
    return not _is_refusal(error) or error.code in _FENCED


def _lose_or_raise(lease: Lease, error: Error) -> None:
    if not _may_be_fenced(error):
        raise error
    lease.lost = lease.lost or error  # the next claim shows what is committed, and fences attempts still under way
