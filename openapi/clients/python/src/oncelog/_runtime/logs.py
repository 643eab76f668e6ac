"""Logging that is safe for a program whose log handler sends records with this client."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from itertools import product
from typing import Literal

from .thread_vars import ThreadVar
from .threads import ThreadPool

logger = logging.getLogger("oncelog")

#: True during the client's requests. httpx logs each one: a handler would turn that line into the next request, and
#: the line has the URL, with any text that was searched for.
requesting = ThreadVar("oncelog_requesting", default=False)

LogTiming = Literal["now", "later", "never"]

_timing: ThreadVar[LogTiming] = ThreadVar("oncelog_manner", default="now")
_later = ThreadPool("oncelog-log", 1)
_warned: dict[tuple[str, ...], object] = {}  # by the arguments of `warn_once`

# A logger's filter does not apply to its children, so each is listed. After `httpx2.alias_httpx()`, importing httpx
# gives httpx2, which logs under its own names. hpack encodes the headers of HTTP/2.
_CORE_LOGGERS = product(("httpcore", "httpcore2"), ("connection", "http11", "http2", "proxy", "socks"))
for _name in ("httpx", "httpx2", "hpack.hpack", "hpack.table", *map(".".join, _CORE_LOGGERS)):
    logging.getLogger(_name).addFilter(lambda _: not requesting.get())


@contextmanager
def reporting(timing: LogTiming) -> Iterator[None]:
    """Says when `report` logs within the block.

    A thread that sends batches must log "later", in another thread: a handler may be waiting for those batches while
    it holds its lock.
    """
    before = _timing.set(timing)
    try:
        yield
    finally:
        _timing.reset(before)


def deferring_reports() -> AbstractContextManager[None]:
    """Logs "later" within a block that holds something which a handler's own record may need, such as a lock."""
    return reporting("never" if is_in_log_handler() else "later")


def is_in_log_handler() -> bool:
    """Tells whether a handler is busy with a line of `report`. If its record fails, that must not be the next line."""
    return _timing.get() == "never"


def report(level: int, message: str, *args: object) -> None:
    """Logs a line, unless a handler has caused it by sending an earlier one."""
    if is_in_log_handler():
        return

    if _timing.get() == "later" or requesting.get():  # a handler's record may need this request's place in the uplink
        _later.run(partial(_log, level, message, *args))
    else:
        _log(level, message, *args)


def warn_once(message: str, *args: str) -> None:
    """Warns of a programmer's mistake, unless this process has already logged the same line."""
    this_call = object()
    if _warned.setdefault((message, *args), this_call) is this_call:
        report(logging.WARNING, message, *args)


def await_reports(timeout: float) -> None:
    if not is_in_log_handler():
        _later.wait(timeout)


def _log(level: int, message: str, *args: object) -> None:
    with reporting("never"):
        logger.log(level, message, *args)
