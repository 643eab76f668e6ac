"""Starts background work once for each time that it is needed, however a signal handler interrupts the caller."""

from collections.abc import Callable


class Trigger:
    """Knows whether a piece of work has been started. Its owner's lock guards it.

    A flag would not do. If it were set before the start, Ctrl-C could leave it set without any work. If it were set
    afterwards, a signal handler that flushes could let the work end first, with the same result. So the trigger notes
    in which round the work was started. A late note is about a past round, and at worst the work is started twice.
    """

    def __init__(self) -> None:
        self._round, self._started_in = 0, -1

    def fire(self, start: Callable[[], object]) -> None:
        """Calls `start`, unless that has been done since the last `rearm`."""
        this_round = self._round
        if self._started_in != this_round:
            start()
            self._started_in = this_round

    def rearm(self) -> None:
        """Notes that the work will not notice anything new from now on."""
        self._round += 1
