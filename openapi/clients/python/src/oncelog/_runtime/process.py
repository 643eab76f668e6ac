"""Tells a forked process from its parent, and keeps it out of its parent's work."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NoReturn

_forks = 0  # between the first process and this one
_in_request: dict[Any, Any] = {}  # greenlets, with their hubs
_parked: list[Any] = []  # greenlets; they would be ended if nothing referred to them


class Forked(BaseException):
    """Ends a call that a fork has copied into the child. The parent goes on with it."""


def process_id() -> tuple[int, int]:
    """Returns a value that changes with each fork.

    Neither part is enough alone. Servers such as uWSGI do not call the functions of os.register_at_fork, and a child
    in a new container can have the same process id as its parent.
    """
    return os.getpid(), _forks


def runtime_id() -> object:
    """Returns a value that changes whenever locks and threads have to be made anew.

    That is after a fork, and once gevent has patched Python: older locks do not keep greenlets apart.
    """
    return os.getpid(), _forks, threading.Lock


def may_fork_unnoticed() -> bool:
    """Tells whether this is uWSGI's master, which forks its workers without telling Python."""
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    return worker_id is not None and worker_id() == 0


def run_in_this_process(run: Callable[[], object]) -> None:
    """Is the body of each of the client's threads."""
    process = process_id()
    with suppress(Forked):
        run()
    if process != process_id() and (gevent := _gevent()):
        _park(gevent.get_hub())  # the threading module has forgotten this thread, and would raise at its end


@contextmanager
def request_of(process: tuple[int, int]) -> Iterator[None]:
    """Keeps a child from beginning or continuing a request of its parent.

    A fork copies greenlets, unlike threads. The copies would send the parent's records again, write into its
    connections, and take its answers.
    """
    if process != process_id():
        raise Forked("this call began before the fork, and only the parent process goes on with it")
    if not (gevent := _gevent()):
        yield
        return
    _in_request[gevent.getcurrent()] = gevent.get_hub()
    try:
        yield
    except Forked as forked:
        _park(forked.args[0])  # here, or the program's own clean-up would run a second time
    finally:
        _in_request.pop(gevent.getcurrent(), None)


def _gevent() -> Any:
    """Returns that module if the program runs under it."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched("socket") else None


def _park(successor: Any) -> NoReturn:
    """Switches to another greenlet for good."""
    gevent = _gevent()
    _parked.append(gevent.getcurrent())
    successor.switch()
    while True:
        gevent.get_hub().switch()


def _in_child() -> None:
    global _forks
    _forks += 1
    while _in_request:
        greenlet, hub = _in_request.popitem()
        gevent = _gevent()
        if hub is gevent.get_hub() and greenlet is not gevent.getcurrent():
            greenlet.throw(Forked(gevent.getcurrent()))  # gevent.kill is too late for one whose socket is ready


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_in_child)
