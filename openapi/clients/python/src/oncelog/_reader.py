"""Reading a partition or a whole topic, page by page.

`fetch` makes the request and changes nothing, so that asyncio can run it in a thread and abandon it. `accept` moves on.
"""

from __future__ import annotations

import math
import re
from collections import deque
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any, NamedTuple
from urllib.parse import urlencode

from ._record import Record, decode
from ._server import Server, Stopped, invalid, path, pause

Start = str | int | datetime

_PAGE = 1_000  # records
LONG_POLL_MS = 20_000  # below the idle limits that proxies commonly have


def start_text(start: Start) -> str:
    """Returns a start as the server takes it in `from`."""
    return start.astimezone(timezone.utc).isoformat() if isinstance(start, datetime) else str(start)


class Page(NamedTuple):
    records: list[Record]
    after: dict[str, Any]  # the query parameter that continues after it
    at_end: bool


class Pages:
    """The pages of a partition, or of the whole topic if `partition` is None."""

    def __init__(
        self,
        server: Callable[[], Server],
        topic: str,
        partition: int | None,
        place: dict[str, Any],
        follow: bool,
        raw: bool,
        key: str | None = None,
    ) -> None:
        self._server, self._partition, self._follow, self._raw = server, partition, follow, raw
        self._url = path("topics", topic, *(() if partition is None else ("partitions", partition)), "records")
        self._query = {name: v for name, v in (("key", key), ("values", "both" if raw else None)) if v is not None}
        self._wait = 0  # at first, or "latest" would mean another place if the answer is lost after a long wait
        self.place = place
        self.done = False

    def fetch(self, stop: Stopped | None = None) -> Page:
        server = self._server()
        limit = 1 if "from" in self.place else _PAGE  # so that there is a cursor from the first record on
        url = f"{self._url}?{urlencode({**self.place, **self._query, 'limit': limit, 'waitMs': self._wait})}"
        deadline = math.inf if self._follow else server.deadline()
        answer = server.call("GET", url, "records", deadline, stop, timeout=server.timeout(self._wait / 1000))
        at_end = answer["endOfTopic"] if self._partition is None else answer["nextOffset"] >= answer["highWatermark"]
        if at_end and self._wait and not answer["records"]:
            pause(0.1, stop)  # a server that is shutting down answers at once
        after = {"cursor": answer["cursor"]} if "cursor" in answer else {"offset": answer["nextOffset"]}
        return Page(decode(answer["records"], self._partition, self._raw), after, at_end)

    def accept(self, page: Page) -> list[Record]:
        self.place, self.done = page.after, page.at_end and not self._follow
        self._wait = LONG_POLL_MS if self._follow else 0
        return page.records


class TopicPosition:
    """A position in a topic, to the record.

    The server has cursors only between pages. Within a page, ours is the one before it, followed by
    ~PARTITION.OFFSET for each partition that has been read further.
    """

    def __init__(
        self,
        server: Callable[[], Server],
        topic: str,
        start: Start,
        cursor: str | None,
        key: str | None,
        follow: bool,
        raw: bool,
    ) -> None:
        if cursor and not re.fullmatch(r"[^~]+(~[0-9]+\.[0-9]+)*", cursor):
            raise invalid("the cursor is not one that a reader has given")
        self._base, *further = (cursor or "").split("~")
        self._further = {int(p): int(offset) for p, offset in (part.split(".") for part in further)}
        self._ends: dict[int, int] = {}  # of the current page, by partition
        self._unread: deque[Record] = deque()
        place = {"cursor": self._base} if cursor else {"from": start_text(start)}
        self._pages = Pages(server, topic, None, place, follow, raw, key)

    @property
    def cursor(self) -> str | None:
        """The position after the last record that was returned; None before the server's first answer."""
        return self._base + "".join(f"~{p}.{offset}" for p, offset in self._further.items()) or None

    def _accept(self, page: Page) -> None:
        records = self._pages.accept(page)
        self._ends = {record.partition: record.offset + 1 for record in records}
        self._unread.extend(record for record in records if record.offset >= self._further.get(record.partition, 0))
        if not self._unread:
            self._leave_page()

    def _take(self) -> Record:
        record = self._unread.popleft()
        self._further[record.partition] = record.offset + 1
        if not self._unread:
            self._leave_page()
        return record

    def _leave_page(self) -> None:
        self._base = self._pages.place["cursor"]
        self._further = {p: offset for p, offset in self._further.items() if offset > self._ends.get(p, 0)}


class TopicReader(TopicPosition):
    """Iterates over the records of a topic. Pass its `cursor` to `read_topic` to continue with the next one."""

    def __iter__(self) -> TopicReader:
        return self

    def __next__(self) -> Record:
        while not self._unread:
            if self._pages.done:
                raise StopIteration
            self._accept(self._pages.fetch())
        return self._take()
