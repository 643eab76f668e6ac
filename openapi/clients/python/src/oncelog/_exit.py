"""Keeps a program from ending while records that it has sent are still on their way."""

from __future__ import annotations

import atexit
import os
import sys
import threading
from contextlib import suppress
from typing import Protocol
from weakref import WeakKeyDictionary


class Sender(Protocol):
    def drain(self) -> None:
        """Waits until no record is on its way."""


_senders: WeakKeyDictionary[Sender, int] = WeakKeyDictionary()  # with the id of their process
# An atexit function that imports this module is too late to register another.
_too_late = threading.current_thread() is threading.main_thread() and not threading.main_thread().is_alive()


def drain_at_exit(sender: Sender) -> None:
    _senders[sender] = os.getpid()


def is_too_late() -> bool:
    """Tells whether the last drain has begun. From then on, whoever sends a record has to wait for it."""
    return _too_late


def _drain(last: bool) -> None:
    global _too_late
    _too_late = _too_late or last
    for reference in _senders.keyrefs():
        if (sender := reference()) and _senders[sender] == os.getpid():  # a parent's records are sent by the parent
            sender.drain()


def _after_main_thread() -> None:
    """Drains before any atexit function runs. In a child of multiprocessing, none may run at all."""
    multiprocessing = sys.modules.get("multiprocessing")
    _drain(last=bool(multiprocessing and multiprocessing.parent_process()))


atexit.register(_drain, last=True)
with suppress(AttributeError, RuntimeError):  # it is private, and refuses once the main thread has ended
    threading._register_atexit(_after_main_thread)  # type: ignore[attr-defined]
