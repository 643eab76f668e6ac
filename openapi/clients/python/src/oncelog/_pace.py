"""Lets a combined request grow while a program sends records as fast as it can, and waits for none of them.

A request costs as much processor time as a hundred calls of `send`. The threads that make the requests share the GIL
with the program, so small requests can take half of its time.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sized

_MAX_DELAY = 0.05  # seconds for which a batch may be held back
_MAX_DELAY_SHARE = 0.01  # the share of `give_up_after` that the delay may take, so that time is left for retries
_MIN_UNSETTLED = 100  # records; with fewer on their way, none is held back
_STEP = 0.004  # seconds between two checks of how fast the program sends
_MIN_RECORDS_PER_STEP = 30  # with fewer, a batch would grow too slowly to be worth the delay


class Pace:
    """Knows how fast the program sends, and which records it may be waiting for. Use it under the producer's lock.

    `unsettled` has the records that are on their way.
    """

    def __init__(self, lock: threading.RLock, unsettled: Sized, give_up_after: float) -> None:
        self.max_delay = min(_MAX_DELAY, _MAX_DELAY_SHARE * give_up_after)
        self._unsettled = unsettled
        self._sent = 0  # the number of the latest record
        self._released = 0  # the records up to this number are not held back
        self._has_released = threading.Condition(lock)

    def count_record(self) -> int:
        """Returns the number of a record that the program sends now."""
        self._sent += 1
        return self._sent

    def release(self) -> None:
        """Notes that the program waits. None of the records that it has sent so far is held back any longer."""
        self._released = self._sent
        self._has_released.notify_all()

    def is_released(self, number: int) -> bool:
        return number <= self._released

    def gather(self, until: float, may_hold_back: Callable[[], bool]) -> None:
        """Waits while the program keeps sending quickly and `may_hold_back` allows it, but only to about `until`."""
        while time.monotonic() < until and len(self._unsettled) >= _MIN_UNSETTLED and may_hold_back():
            before = self._sent
            self._has_released.wait(_STEP)
            if self._sent - before < _MIN_RECORDS_PER_STEP:
                return
