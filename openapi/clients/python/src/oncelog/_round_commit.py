"""Stores what a serial worker has done in one round, in as few requests as the server's limits allow."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from ._commits import MAX_COMMITS, Commits, blamed_commit
from ._job import Job, Turn
from ._record import Outgoing
from ._server import Error, blames_content
from ._window import Progress

_MAX_DESTINATIONS = 100  # partitions that one transaction may append to
_TOPIC_GONE = ("unknown-topic", "topic-closed")


class _Part(NamedTuple):
    """Consecutive records of a turn that are committed together."""

    turn: Turn
    results: list[list[Outgoing]]  # of each record

    def position(self) -> int:
        """Returns the offset to commit. The turn's earlier parts must have been committed."""
        return self.turn.page.position(len(self.results))

    def records(self) -> list[Outgoing]:
        return [result for of_record in self.results for result in of_record]


class RoundCommit:
    def __init__(self, job: Job, commits: Commits) -> None:
        self._job, self._commits = job, commits
        self._refused: set[Turn] = set()  # their later parts must not be committed, or a record would be skipped

    def store(self, turns: list[Turn]) -> None:
        """Commits the records that are done, with their results, and removes them from their pages.

        If the server refuses the results of a single record, that becomes the failure of its turn where dead letters
        are kept. Otherwise no retry could help, and the refusal is raised.
        """
        parts = [_Part(turn, turn.results) for turn in turns if turn.results or not turn.page.records]
        if not any(any(part.results) for part in parts):
            return self._commit(parts)

        for first in range(0, len(parts), MAX_COMMITS):
            for transaction in self._split_by_destinations(parts[first : first + MAX_COMMITS]):
                self._store_or_halve(transaction)

    def store_letter(self, turn: Turn, letter: Outgoing) -> None:
        """Commits the first record of the turn's page with its dead letter."""
        self._commit([_Part(turn, [[letter]])])

    def _split_by_destinations(self, parts: list[_Part]) -> Iterator[list[_Part]]:
        """Splits beforehand, because a transaction that is refused fails the server's health check."""
        topics = {result.topic for part in parts for of_record in part.results for result in of_record}
        counts = {topic: self._partition_count(topic) for topic in topics}
        if sum(counts.values()) <= _MAX_DESTINATIONS:
            yield parts
            return

        transaction, destinations = list[_Part](), set[tuple[str, int]]()
        for turn, results in parts:
            first = 0
            for n, of_record in enumerate(results):
                needed = _destinations(of_record, counts, turn.page.lease.partition)
                if destinations and len(destinations) + len(needed - destinations) > _MAX_DESTINATIONS:
                    yield [*transaction, _Part(turn, results[first:n])] if n > first else transaction
                    transaction, destinations, first = [], set(), n
                destinations |= needed
            transaction.append(_Part(turn, results[first:]))
        yield transaction

    def _partition_count(self, topic: str) -> int:
        with suppress(Error):  # the transaction fails in the same way, and shows which record is the cause
            return self._job.writer.partition_count(topic, self._job.is_late)
        return 1

    def _store_or_halve(self, parts: list[_Part]) -> None:
        """Halves a refused transaction until the record that causes the refusal is alone."""
        parts = [part for part in parts if part.turn not in self._refused]
        try:
            self._commit(parts)
        except Error as error:
            if halves := _halves(parts):
                for half in halves:
                    self._store_or_halve(half)
                return

            [(turn, results)] = parts
            if not (self._job.options.dead_letter_topic and any(results) and _blames_results(error)):
                raise
            turn.failure = error
            self._refused.add(turn)

    def _commit(self, parts: list[_Part]) -> None:
        if any(any(part.results) for part in parts):
            self._commits.commit_results({part.turn.page.lease: (part.position(), part.records()) for part in parts})
        else:
            self._commits.commit({part.turn.page.lease: Progress(part.position()) for part in parts})

        for turn, results in parts:
            if not turn.page.lease.lost:
                turn.page.records = turn.page.records[len(results) :]


def _destinations(results: list[Outgoing], partition_counts: dict[str, int], source: int) -> set[tuple[str, int]]:
    return {(result.topic, result.route(partition_counts[result.topic], lambda: source)) for result in results}


def _halves(parts: list[_Part]) -> list[list[_Part]]:
    """Returns nothing for a single record."""
    if half := len(parts) // 2:
        return [parts[:half], parts[half:]]

    [(turn, results)] = parts
    if half := len(results) // 2:
        return [[_Part(turn, results[:half])], [_Part(turn, results[half:])]]
    return []


def _blames_results(error: Error) -> bool:
    """A missing topic that is blamed on a commit is the worker's input, so no other record would fare better."""
    return blames_content(error) or (error.code in _TOPIC_GONE and blamed_commit(error) is None)
