"""Distinguishes a bug in the HTTP transport from an exception that the program itself raises during a request."""

from __future__ import annotations

import inspect
import traceback
from itertools import pairwise, starmap
from types import FrameType

import httpx


def is_from_transport(error: Exception) -> bool:
    """Tells whether an exception was raised while the transport was sending a request or reading its response.

    httpx passes on exceptions that it does not know, such as the TypeError from a race in httpcore's connection pool
    (encode/httpcore#1090). The request may have been sent by then, so the client treats them as a lost response.

    Exceptions from the program's event hooks, authentication and signal handlers must reach the program instead. If
    they were retried, Celery's soft time limit, for example, could not end a task that is waiting for a response.
    """
    return any(map(_is_transport_call, _frames_of(error))) and not is_from_signal_handler(error)


def is_from_signal_handler(error: Exception) -> bool:
    return any(starmap(_is_signal_handler, pairwise(_frames_of(error))))


def _frames_of(error: Exception) -> list[FrameType]:
    return [frame for frame, _ in traceback.walk_tb(error.__traceback__)]


def _is_transport_call(frame: FrameType) -> bool:
    return frame.f_code.co_name == "handle_request" or isinstance(frame.f_locals.get("self"), httpx.SyncByteStream)


def _is_signal_handler(caller: FrameType, callee: FrameType) -> bool:
    """Recognises a signal handler, which Python calls with the interrupted frame as an argument."""
    names, varargs, _, values = inspect.getargvalues(callee)
    arguments = [values.get(name) for name in names]
    if varargs and isinstance(rest := values.get(varargs), tuple):
        arguments += rest
    return any(argument is caller for argument in arguments)
