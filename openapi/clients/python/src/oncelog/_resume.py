"""Lets a named producer be given its whole input again, and store only what earlier runs have not.

In each partition, the first records of the input are skipped, as many as the server has stored under the name. All
records go into a running checksum, which each batch saves in its bookmark. The next run compares that checksum with
its own at the last skipped record, so nothing is sent to a partition whose input has changed.
"""

from __future__ import annotations

import atexit
import logging
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal

from ._bookmark import Bookmark, Routing, add_to_checksum, format_bookmark, parse_bookmark
from ._logs import report, reporting
from ._process import process_id
from ._record import Ack, Outgoing, partition_of
from ._server import Error, Server, path
from ._topics import Shape

Resume = bool | Literal["unchecked"]

_UNCHECKED = 'resume="unchecked"'


@dataclass(slots=True)
class _Partition:
    """How far the input has come in one partition."""

    stored: int = 0  # the number of records from earlier runs
    bookmark: Bookmark | None = None  # of earlier runs, if this client can read it
    seen: int = 0  # the number of records that this run has been given
    checksum: int = 0  # of those records


@dataclass
class _Topic:
    """A topic that this run has sent to."""

    shape: Shape
    routing: Routing
    partitions: dict[int, _Partition]
    has_warned: bool = False


class Resumer:
    """Routes the records of one run, and decides which of them are stored already."""

    def __init__(self, server: Server, name: str, claim: Callable[[], dict[str, Any]], checked: bool) -> None:
        self._server, self._name, self._claim, self._checked = server, name, claim, checked
        self._loading = threading.Lock()
        self._is_loaded = False
        self._server_has_bookmarks = False
        self._partitions: dict[str, dict[int, _Partition]] = {}  # by topic, including those of earlier runs only
        self._topics: dict[str, _Topic] = {}
        self._mismatch: Error | None = None

    def known(self, name: str) -> Shape | None:
        """Returns the shape that a topic had at its first record, or None if it has had none."""
        topic = self._topics.get(name)
        return topic.shape if topic else None

    def forget_topic(self, name: str) -> None:
        """Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip."""
        self._topics.pop(name, None)
        self._partitions.pop(name, None)

    def accept(self, record: Outgoing, shape: Shape) -> Ack | Error | None:
        """Takes the next record of the input, after `load`. The caller holds the producer's lock.

        For a new record, it sets the partition and the bookmark, and returns None. Any other record must not be sent,
        and gets its verdict.
        """
        if self._mismatch:
            return self._mismatch

        topic = self._topics.get(record.topic) or self._open_topic(record.topic, shape)
        number = self._choose_partition(topic, record)
        partition = topic.partitions.get(number) or topic.partitions.setdefault(number, _Partition())
        partition.checksum = add_to_checksum(partition.checksum, record.json)
        partition.seen += 1

        if partition.seen > partition.stored:
            record.partition = number
            if self._server_has_bookmarks:
                record.bookmark = format_bookmark(topic.routing, partition.checksum)
            return None

        if self._checked and partition.seen == partition.stored and not _matches_bookmark(partition):
            self._mismatch = _changed_input(self._describe(record.topic, number, partition))
            return self._mismatch
        return Ack(number, None, True)

    def check_complete(self, topic: str | None = None) -> None:
        """Raises an error if the input has ended before the last stored record, in one topic or in any."""
        self.load()  # after an empty input, nothing has asked the server yet
        if error := self._short_input(topic):
            raise error

    def _short_input(self, topic: str | None = None) -> Error | None:
        for name, partitions in list(self._partitions.items()):
            for number, partition in list(partitions.items()):
                if topic in (None, name) and partition.seen < partition.stored:
                    return _ended_early(partition.seen, self._describe(name, number, partition))
        return None

    def load(self) -> None:
        """Learns, once, what earlier runs have stored. Raises "unsupported" if that is to be checked, but cannot be."""
        with self._loading:
            if self._is_loaded:
                return

            # The claim comes first: it fences earlier runs, so their bookmarks no longer change.
            states = self._claim()["partitions"]
            items = {(item["topic"], item["partition"]): item for item in self._fetch_bookmarks()}

            for state in states:
                topic, number = state["topic"], state["partition"]
                item = items.get((topic, number))
                partition = _Partition(state["nextSeq"], parse_bookmark(item["bookmark"]) if item else None)
                if self._checked and (reason := _why_uncheckable(partition, item)):
                    raise _uncheckable(f"{self._describe(topic, number, partition)} {reason}")
                self._partitions.setdefault(topic, {})[number] = partition

            self._is_loaded = True
            atexit.register(self._warn_at_exit, process_id())

    def cancel_exit_warning(self) -> None:
        """Call it when the program has been told how its import has ended."""
        atexit.unregister(self._warn_at_exit)

    def _warn_at_exit(self, process: tuple[int, int]) -> None:
        """A program that never closes its client would otherwise skip all of a shorter, different input in silence."""
        if process == process_id() and not self._mismatch and (error := self._short_input()):
            report(logging.ERROR, "the program has ended without close(), and %s", error)

    def _fetch_bookmarks(self) -> list[dict[str, Any]]:
        url = path("producers", self._name, "bookmarks")
        try:
            answer = self._server.call("GET", url, "items", self._server.deadline())
        except Error as error:
            if error.code not in ("not-found", "unsupported"):
                raise
            if self._checked:
                raise _uncheckable("the server does not store bookmarks, which needs oncelog 0.12 or newer") from None
            return []

        self._server_has_bookmarks = True
        return list(answer["items"])

    def _open_topic(self, name: str, shape: Shape) -> _Topic:
        """Fixes a topic's routing for the rest of the run."""
        partitions = self._partitions.setdefault(name, {})
        topic = self._topics[name] = _Topic(shape, self._choose_routing(partitions, shape), partitions)
        return topic

    def _choose_routing(self, partitions: dict[int, _Partition], shape: Shape) -> Routing:
        """Routes as earlier runs did. A record that went to another partition now would be stored a second time."""
        if recorded := [partition.bookmark.routing for partition in partitions.values() if partition.bookmark]:
            return max(recorded, key=lambda routing: routing.hash_over)  # if they disagree, hashing wins, as in Go

        # Records without a recorded routing come from a run that sent all keys to partition 0: one without resume, or
        # one on a server that cannot record the routing. Records in other partitions were sent there explicitly.
        has_stored_records = any(partition.stored for partition in partitions.values())
        if has_stored_records or not self._server_has_bookmarks:
            return Routing()
        return Routing(hash_over=shape.partitions)

    def _choose_partition(self, topic: _Topic, record: Outgoing) -> int:
        hash_over, default = topic.routing
        if record.partition is not None:
            return record.partition
        if record.key is None:
            return default

        if hash_over < topic.shape.partitions and not topic.has_warned:
            topic.has_warned = True
            message = '%s: the producer "%s" sends keys to only %d of the %d partitions, so that all runs route alike'
            with reporting("later"):  # a log handler must not run under the producer's lock
                report(logging.WARNING, message, record.topic, self._name, hash_over, topic.shape.partitions)
        return partition_of(record.key, hash_over) if hash_over > 1 else default

    def _describe(self, topic: str, number: int, partition: _Partition) -> str:
        where = f'partition {number} of topic "{topic}"'
        return f'the {partition.stored} records that the producer "{self._name}" has stored in {where}'


def _matches_bookmark(partition: _Partition) -> bool:
    return partition.bookmark is not None and partition.bookmark.checksum == partition.checksum


def _why_uncheckable(partition: _Partition, item: dict[str, Any] | None) -> str | None:
    if not partition.stored:
        return None
    if not item:
        return "have no bookmark, because they were stored without resume, or by oncelog 0.11 or older"
    if item["nextSeq"] != partition.stored:
        return "have a stale bookmark, because the last of them were stored without resume, or by an older client"
    if not partition.bookmark or partition.bookmark.checksum is None:
        return f"have the bookmark {item['bookmark']!r}, which another kind of client has written"
    return None


def _uncheckable(reason: str) -> Error:
    detail = (
        f"the input cannot be checked: {reason}; "
        f"if you are sure that each run has the same input, use {_UNCHECKED} to skip stored records by their count"
    )
    return Error("unsupported", detail, "not-applied")


def _changed_input(stored: str) -> Error:
    detail = (
        f"the input differs from {stored}; it may be another file, have a changed line or new timestamps, "
        "or come from several threads or tasks that send to one partition; use a new producer name for a different "
        f"input, or {_UNCHECKED} for one that was corrected in place, with the same keys in the same order"
    )
    return Error("sequence-reused", detail, "not-applied")


def _ended_early(seen: int, stored: str) -> Error:
    detail = (
        f"the input ended too early: it had {seen} of {stored}, so they were skipped without being compared; "
        "send the whole input, or use a new producer name for a different one"
    )
    return Error("sequence-overlap", detail, "not-applied")
