"""Recognises a handler that returns without having done its work.

If the handler's body does not even run, every record would be affected. That stops the worker, instead of counting as a
failed attempt and producing dead letters. Other suspicious return values only get a warning, because the work may still
get done.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Sequence
from concurrent.futures import Future
from functools import partial
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR, CO_ITERABLE_COROUTINE, isawaitable
from types import FunctionType, MethodType
from typing import cast

from .._runtime.logs import warn_once

_NEEDS_LOOP = "the handler is async, so use AsyncClient instead of Client"
_GENERATOR_ADVICE = "the worker does not iterate over it, so use a function without yield (a transform calls tx.send)"

_FUTURES = (Future, asyncio.Future)
_MAX_CHECKED_ITEMS = 100  # only this many items of a returned list are checked, as it may grow with each record


def check_handler(handler: Callable[..., object], has_loop: bool) -> None:
    """Raises TypeError if the handler is visibly unusable, even before it is called.

    Checking only the result would miss a generator with the wrong parameters, whose call fails like any other attempt.
    """
    if not callable(handler):
        raise TypeError(f"the handler must be a function, not {type(handler).__name__}; pass it without calling it")

    flags = _code_flags(handler) or _code_flags(type(handler).__call__)
    is_async = flags & (CO_COROUTINE | CO_ITERABLE_COROUTINE)  # `types.coroutine` makes a generator awaitable
    if is_async and not has_loop:
        raise TypeError(_NEEDS_LOOP)
    if flags & (CO_GENERATOR | CO_ASYNC_GENERATOR) and not is_async:
        raise TypeError(f"the handler is a generator function; {_GENERATOR_ADVICE}")


def check_returned(returned: object, has_loop: bool) -> None:
    """Raises TypeError if a handler has returned its work instead of doing it, as a wrapper of a generator does.

    Anything else may be returned, including other iterators, and a generator that has run to its end.
    """
    if not has_loop and isawaitable(returned):
        raise TypeError(_NEEDS_LOOP)
    if isinstance(returned, Coroutine) and not _has_ended(returned):
        raise TypeError("the handler has returned a coroutine that it has not awaited")
    if isinstance(returned, (Generator, AsyncGenerator)) and not _has_ended(returned):
        raise TypeError(f"the handler has returned a generator; {_GENERATOR_ADVICE}")


def warn_of_ignored_failure(returned: object, consumer: object) -> None:
    """Warns if a handler has returned an exception or unfinished work, because the worker commits the record anyway.

    Other values get no warning. A transform that returns its results looks just like a filter that sends rarely.
    """
    is_sequence = type(returned) in (list, tuple)
    for value in cast(Sequence[object], returned)[:_MAX_CHECKED_ITEMS] if is_sequence else [returned]:
        if _is_unfinished(value):
            mistake = "a future that is pending or has failed; wait for it in the handler, with result() or await"
        elif isinstance(value, BaseException):
            mistake = "an exception; to have the record retried, raise it"
        else:
            continue
        warn_once("the consumer %s commits a record although its handler has returned %s", str(consumer), mistake)


def _is_unfinished(value: object) -> bool:
    if isinstance(value, _FUTURES):
        return not value.done() or value.cancelled() or value.exception() is not None
    return isinstance(value, Coroutine) and not _has_ended(value)


def _code_flags(function: object) -> int:
    """Returns the flags of the code that a call runs, or 0 unless it is a plain function, a method or a partial.

    `inspect` and `isinstance` would also accept a mock or a proxy, which has the attributes of a function but runs
    other code. Only the result of a call shows what such a handler does.
    """
    if type(function) is partial:
        return _code_flags(function.func)
    if type(function) is MethodType:
        return _code_flags(function.__func__)
    return function.__code__.co_flags if type(function) is FunctionType else 0


def _has_ended(resumable: object) -> bool:
    """Tells whether a generator or coroutine has ended. Python then drops its frame."""
    return any(getattr(resumable, frame, "missing") is None for frame in ("gi_frame", "ag_frame", "cr_frame"))
