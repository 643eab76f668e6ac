"""Recognises a handler whose body does not run when it is called, so that its records must not count as done.

Such a mistake would affect every record. It therefore stops the worker, instead of counting as a failed attempt and
making dead letters.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from inspect import CO_ITERABLE_COROUTINE, isasyncgenfunction, isawaitable, iscoroutinefunction, isgeneratorfunction

_NEEDS_LOOP = "the handler is async, so use AsyncClient instead of Client"
_GENERATOR_ADVICE = "the worker does not iterate over it, so use a function without yield (a transform calls tx.send)"


def check_handler(handler: Callable[..., object], has_loop: bool) -> None:
    """Raises TypeError for what shows without a call.

    Checking only the result would miss a generator with the wrong parameters, whose call fails like any other attempt.
    """
    for function in handler, type(handler).__call__:
        if _is_generator_function(function):
            raise TypeError(f"the handler is a generator function; {_GENERATOR_ADVICE}")
        if iscoroutinefunction(function) and not has_loop:
            raise TypeError(_NEEDS_LOOP)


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


def _is_generator_function(function: object) -> bool:
    """A function with `types.coroutine` does not count, because AsyncClient awaits its result."""
    is_awaited = getattr(getattr(function, "__code__", None), "co_flags", 0) & CO_ITERABLE_COROUTINE
    return isasyncgenfunction(function) or (isgeneratorfunction(function) and not is_awaited)


def _has_ended(resumable: object) -> bool:
    """Python drops the frame of a generator or coroutine when it ends."""
    return any(getattr(resumable, frame, "missing") is None for frame in ("gi_frame", "ag_frame", "cr_frame"))
