"""Finds the moment at which a test can signal a program with a predictable result."""

import time
from pathlib import Path


def await_sleep(program):
    """Returns when all threads of a program are blocked, or at once where there is no /proc to tell.

    Call it before a test sends Ctrl-C. Python overlooks a signal that comes just before its main thread blocks, or
    during a finalizer. If the signal interrupts a constructor in http.client, Python prints a traceback at the exit.
    """

    def is_asleep(thread):
        try:
            return (thread / "stat").read_text().rpartition(")")[2].split()[0] in "SZ"
        except OSError:  # it has just ended
            return False

    looks, deadline = 0, time.monotonic() + 60
    while looks < 3:  # a single look can miss that one thread wakes another
        assert time.monotonic() < deadline, "the program keeps running"
        looks = looks + 1 if all(map(is_asleep, Path(f"/proc/{program.pid}").glob("task/*"))) else 0
        time.sleep(0.02)
