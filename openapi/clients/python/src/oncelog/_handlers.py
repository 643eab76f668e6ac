"""Recognises a handler that returns without having done its work.

If its body does not even run, every record would be affected. That stops the worker, instead of counting as a failed
attempt and making dead letters. Other suspicious return values only get a warning, because the work may get done.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Sequence
from concurrent.futures import Future
from enum import Enum
from functools import partial
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR, CO_ITERABLE_COROUTINE, isawaitable
from types import FunctionType, MethodType
from typing import cast

from ._logs import warn_once
from ._record import Ack, EachAck

_NEEDS_LOOP = "the handler is async, so use AsyncClient instead of Client"
_GENERATOR_ADVICE = "the worker does not iterate over it, so use a function without yield (a transform calls tx.send)"

_FUTURES = (Future, asyncio.Future)
_PLAIN_VALUES = (int, float, str, bytes, list, tuple, set, dict)
_MAX_CHECKED_ITEMS = 100  # of a returned list, which may grow with each record


def check_handler(handler: Callable[..., object], has_loop: bool) -> None:
    """Raises TypeError for what shows without a call.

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


class ReturnedValues:
    """Warns of return values that a worker ignores, although its handler probably counts on them."""

    def __init__(self, consumer: str, is_transform: bool) -> None:
        self._consumer = consumer
        self._lacks_results = is_transform  # it has not sent anything yet
        self._has_returned_result = False
        self._status: object = None  # the first text, number or enum that it has returned

    def note_send(self) -> None:
        """From now on, a value that comes without a record is more likely to mean that the input was skipped."""
        self._lacks_results = False

    def note(self, returned: object) -> None:
        is_sequence = type(returned) in (list, tuple)
        for value in cast(Sequence[object], returned)[:_MAX_CHECKED_ITEMS] if is_sequence else [returned]:
            if _is_unfinished(value):
                self._warn("a future that is pending or has failed; wait for it in the handler, with result() or await")
            elif isinstance(value, BaseException):
                self._warn("an exception; to have the record retried, raise it")
            elif self._lacks_results and _may_be_result(value) and not self._is_status(value):
                self._has_returned_result = True

    def end_turn(self) -> None:
        """A transform is judged only after a page of records, because it may skip the first ones."""
        if self._has_returned_result and self._lacks_results:
            self._warn("a value without sending anything; to store a result, pass it to tx.send")

    def _is_status(self, value: object) -> bool:
        """A status such as "skipped" is the same for each record, whereas results differ."""
        if not isinstance(value, (str, int, Enum)):
            return False
        if self._status is None:
            self._status = value
        return value == self._status

    def _warn(self, slip: str) -> None:
        warn_once("the consumer %s commits a record although its handler has returned %s", self._consumer, slip)


def _is_unfinished(value: object) -> bool:
    if isinstance(value, _FUTURES):
        return not value.done() or value.cancelled() or value.exception() is not None
    return isinstance(value, Coroutine) and not _has_ended(value)


def _may_be_result(value: object) -> bool:
    """A filter such as `wanted and tx.send(...)` returns a bool or an empty value. An ack shows a stored result."""
    if value is None or isinstance(value, (bool, Ack, EachAck, *_FUTURES)):
        return False
    return not isinstance(value, _PLAIN_VALUES) or bool(value)  # other types may refuse `bool`, as arrays do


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
    """Python drops the frame of a generator or coroutine when it ends."""
    return any(getattr(resumable, frame, "missing") is None for frame in ("gi_frame", "ag_frame", "cr_frame"))
