"""Limits the bytes that a client uploads at the same time.

Uploads share one line. If it is thin, many of them at once would all run into their timeouts, and so would their
retries. So an upload waits here for its turn, before its timeout begins.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from dataclasses import dataclass, field

_MIN_ROOM = 768 << 10  # bytes; a full batch, and some small ones beside it
_ROOM_TIME = 5.0  # seconds in which the line should be able to carry all uploads under way
_SMALL = 1 << 10  # bytes; such a body adds little to its headers, so it counts as 0 and never waits


@dataclass(eq=False)
class Upload:
    size: int
    admitted: threading.Event = field(default_factory=lambda: threading.Event())
    began: float = 0
    carried_before: int = 0


class Uplink:
    """Admits uploads in order. They wait for as long as others arrive, or else for `patience` seconds."""

    def __init__(self, patience: float) -> None:
        self._patience = min(patience, threading.TIMEOUT_MAX)
        self._lock = threading.RLock()
        self._waiting: deque[Upload] = deque()
        self._room, self._under_way, self._carried = _MIN_ROOM, 0, 0  # bytes
        self._moved = time.monotonic()  # when an upload last arrived, or a busy time began

    def has_room(self, size: int) -> bool:
        return not self._waiting and self._under_way + size <= self._room

    def join(self, size: int) -> Upload:
        """Queues an upload. `leave` must follow."""
        upload = Upload(size if size > _SMALL else 0)
        with self._lock:
            if not self._under_way:
                self._moved = time.monotonic()
            if not upload.size:
                self._admit(upload)
            else:
                self._waiting.append(upload)
                self._admit_waiting()
        return upload

    def wait(self, upload: Upload) -> bool:
        """Waits for an upload's turn. Returns False if the line seems to be dead."""
        while not upload.admitted.is_set() and (left := self._moved + self._patience - time.monotonic()) > 0:
            upload.admitted.wait(left)
        return upload.admitted.is_set()

    def leave(self, upload: Upload, arrived: bool) -> None:
        with self._lock:
            if upload.admitted.is_set():
                self._under_way -= upload.size
            else:
                self._waiting.remove(upload)
            if upload.size:
                self._room = max(_MIN_ROOM, self._measure(upload)) if arrived else _MIN_ROOM
            self._admit_waiting()

    def _measure(self, upload: Upload) -> int:
        """Returns the room that suits the line's rate. It counts at least a second, as a short burst proves little."""
        self._carried, self._moved = self._carried + upload.size, time.monotonic()
        return int(_ROOM_TIME * (self._carried - upload.carried_before) / max(self._moved - upload.began, 1))

    def _admit_waiting(self) -> None:
        """An upload that is larger than the room goes when little else is under way."""
        while self._waiting and self._under_way <= max(self._room - self._waiting[0].size, _MIN_ROOM // 4):
            self._admit(self._waiting.popleft())

    def _admit(self, upload: Upload) -> None:
        self._under_way += upload.size
        upload.began, upload.carried_before = time.monotonic(), self._carried
        upload.admitted.set()
