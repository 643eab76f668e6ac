"""The client for asyncio. It runs the calls of `Client` in threads, and handlers on the loop."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from contextvars import copy_context
from functools import partial, wraps
from inspect import isawaitable, iscoroutinefunction
from typing import Any, Concatenate, ParamSpec, TypeVar, cast

from ._admin import Json
from ._client import Client
from ._producer import Outcome, Place, log_failure
from ._reader import Page, Pages, Start, TopicPosition
from ._record import Ack, Record
from ._selection import Selection, Where
from ._server import Error, logger
from ._threads import Pool, settle, start_thread
from ._transaction import Transaction
from ._worker import Job

_P = ParamSpec("_P")
_T = TypeVar("_T")

_MAX_CALLS = 64  # at the same time; more wait for their turn


def _in_pool(
    method: Callable[Concatenate[Client, _P], _T],
) -> Callable[Concatenate[AsyncClient, _P], Coroutine[Any, Any, _T]]:
    """Turns a method of Client into one of AsyncClient."""

    async def call(self: AsyncClient, /, *args: _P.args, **kwargs: _P.kwargs) -> _T:
        return await asyncio.wrap_future(self._pool.run(partial(method, self._client, *args, **kwargs)))

    return wraps(method)(call)


def _in_thread(call: Callable[[], _T]) -> asyncio.Future[_T]:
    """Runs a call that may wait for long. It takes no place in a pool, and does not keep the program from ending."""
    outcome: Future[_T] = Future()
    if not start_thread("oncelog-asyncio", partial(settle, outcome, call)):
        settle(outcome, call)
    return asyncio.wrap_future(outcome)


async def _fetch(pages: Pages) -> Page:
    abandoned = threading.Event()
    try:
        return await _in_thread(partial(pages.fetch, abandoned.is_set))
    finally:
        abandoned.set()


class AsyncTopicReader(TopicPosition):
    """Iterates over the records of a topic. Pass its `cursor` to `read_topic` to continue with the next one."""

    def __aiter__(self) -> AsyncTopicReader:
        return self

    async def __anext__(self) -> Record:
        while not self._unread:
            if self._pages.done:
                raise StopAsyncIteration
            self._accept(await _fetch(self._pages))
        return self._take()


class AsyncClient:
    """`Client` for asyncio, with the same arguments and methods. None of them blocks the loop.

    A write that is cancelled may still be stored.
    """

    def __init__(self, url: str, **options: Any) -> None:
        self._client = Client(url, **options)
        self._pool = Pool("oncelog-asyncio", _MAX_CALLS)
        self._in_order = Pool("oncelog-asyncio", 1)

    append = _in_pool(Client.append)
    append_each = _in_pool(Client.append_each)
    create_topic = _in_pool(Client.create_topic)
    describe_topic = _in_pool(Client.describe_topic)
    list_topics = _in_pool(Client.list_topics)
    create_ticket = _in_pool(Client.create_ticket)
    create_durable_ticket = _in_pool(Client.create_durable_ticket)
    erase = _in_pool(Client.erase)
    set_source = _in_pool(Client.set_source)
    describe_source = _in_pool(Client.describe_source)
    delete_source = _in_pool(Client.delete_source)
    find_event = _in_pool(Client.find_event)
    set_push = _in_pool(Client.set_push)
    describe_push = _in_pool(Client.describe_push)
    pause_push = _in_pool(Client.pause_push)
    resume_push = _in_pool(Client.resume_push)
    delete_push = _in_pool(Client.delete_push)
    list_dead_letters = _in_pool(Client.list_dead_letters)
    resend = _in_pool(Client.resend)
    dismiss_dead_letter = _in_pool(Client.dismiss_dead_letter)
    dismiss_all_dead_letters = _in_pool(Client.dismiss_all_dead_letters)
    story = _in_pool(Client.story)

    async def send(self, topic: str, value: Any, **options: Any) -> Ack:
        """Like `Client.send`, but returns when the record is on disk. Many at the same time are sent in batches."""

        def queue() -> Outcome:
            outcome = cast(Outcome, self._client.send(topic, value, **options))
            outcome.awaited = True
            return outcome

        queued = self._in_order.run(queue)
        try:
            outcome = await asyncio.wrap_future(queued)
            try:
                return await asyncio.wrap_future(outcome)
            except Error:
                self._client._producer.forget(outcome)  # the caller has the error, so `close` need not raise it
                raise
        except asyncio.CancelledError:
            queued.add_done_callback(partial(_log_if_failed, topic))
            raise

    async def _after_sends(self, call: Callable[[], _T]) -> _T:
        """Runs a call when all earlier records have reached the producer."""
        await asyncio.sleep(0)  # tasks that were just created get their first step
        await asyncio.wrap_future(self._in_order.run(lambda: None))
        return await _in_thread(call)

    async def flush(self) -> None:
        """See `Client.flush`."""
        await self._after_sends(self._client.flush)

    async def place(self, topic: str, partition: int = 0) -> Place:
        """See `Client.place`."""
        return await self._after_sends(partial(self._client.place, topic, partition))

    async def close_topic(self, topic: str) -> Json:
        """See `Client.close_topic`."""
        return await self._after_sends(partial(self._client.close_topic, topic))

    async def delete_topic(self, topic: str) -> None:
        """See `Client.delete_topic`."""
        await self._after_sends(partial(self._client.delete_topic, topic))

    @asynccontextmanager
    async def transaction(self, idempotency_key: str | None = None) -> AsyncIterator[Transaction]:
        """See `Client.transaction`."""
        tx = Transaction()
        try:
            yield tx
        finally:
            tx._end()
        await asyncio.wrap_future(self._pool.run(partial(self._client._commit, tx, idempotency_key)))

    async def read(
        self,
        topic: str,
        partition: int | None = None,
        offset: int | str = "earliest",
        *,
        where: Where | None = None,
        contains: str | None = None,
        follow: bool = False,
        raw: bool = False,
    ) -> AsyncIterator[Record]:
        """See `Client.read`."""
        pages = self._client._pages(topic, partition, offset, Selection(None, where, contains), follow, raw)
        while not pages.done:
            for record in pages.accept(await _fetch(pages)):
                yield record

    def read_topic(
        self,
        topic: str,
        *,
        start: Start = "earliest",
        cursor: str | None = None,
        key: str | None = None,
        where: Where | None = None,
        contains: str | None = None,
        follow: bool = False,
        raw: bool = False,
    ) -> AsyncTopicReader:
        """See `Client.read_topic`."""
        selection = Selection(key, where, contains)
        return AsyncTopicReader(lambda: self._client._server, topic, start, cursor, selection, follow, raw)

    async def work(self, topic: str, consumer: str, handler: Callable[[Record], object], **options: Any) -> None:
        """Like `Client.work`. Cancelling it cancels the handler, commits what is done and releases the partitions."""
        await _run(self._client._job(topic, consumer, _on_loop(handler), False, options))

    async def transform(
        self, topic: str, consumer: str, handler: Callable[[Record, Transaction], object], **options: Any
    ) -> None:
        """See `Client.transform` and `work`."""
        await _run(self._client._job(topic, consumer, _on_loop(handler), True, options))

    async def close(self) -> None:
        """Waits for the writes that are under way, and closes the client."""

        def close() -> None:
            self._pool.wait()
            self._client.close()

        await self._after_sends(close)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, raised: object, *_: object) -> None:
        try:
            await self.close()
        except Error as error:
            if not raised:
                raise
            logger.error("a record has failed: %s", error)  # raising it would hide the exception of the block


def _log_if_failed(topic: str, step: Future[Any]) -> None:
    """Follows a record whose sender was cancelled: first into the producer, and then to the server."""
    if step.cancelled():
        return
    if isinstance(error := step.exception(), Error):
        log_failure(topic, 1, error)
    elif not error and isinstance(outcome := step.result(), Outcome):
        outcome.add_done_callback(partial(_log_if_failed, topic))


def _on_loop(handler: Callable[..., object]) -> Callable[..., object]:
    """Returns a handler that does not block the loop: a plain function runs in a thread."""
    if iscoroutinefunction(handler):
        return handler

    pool = Pool("oncelog-handler", _MAX_CALLS)

    def call_plain(*args: object) -> object:
        try:
            return handler(*args)
        except StopIteration as error:  # asyncio cannot pass it on, and would wait for ever
            raise RuntimeError("the handler raised StopIteration") from error

    async def call(*args: object) -> None:
        returned = await asyncio.wrap_future(pool.run(partial(copy_context().run, call_plain, *args)))
        if isawaitable(returned):
            await returned

    return call


async def _run(job: Job) -> None:
    """Runs a job in a thread, and its handler on this loop."""
    loop = asyncio.get_running_loop()
    turns: set[Future[None]] = set()
    cancelled = threading.Event()

    async def take_turn(calls: Coroutine[Any, Any, None]) -> None:
        await calls
        # asyncio.run ends by cancelling all tasks at once. The job has to learn of that before it counts a failure.
        await asyncio.sleep(0)

    def drive(calls: Coroutine[Any, Any, None]) -> None:
        turn = asyncio.run_coroutine_threadsafe(take_turn(calls), loop)
        turns.add(turn)
        if cancelled.is_set():  # the handler may have begun before its turn was added, and would never be cancelled
            turn.cancel()
        try:
            turn.result()
        finally:
            turns.discard(turn)

    job.drive = drive
    outcome: Future[None] = Future()
    if not start_thread("oncelog-worker", partial(settle, outcome, job.run)):
        raise RuntimeError("the worker needs a thread, but Python cannot start one; use Client instead of AsyncClient")
    running = asyncio.wrap_future(outcome)
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        job.halted = True
        cancelled.set()
        for turn in list(turns):
            turn.cancel()
        with suppress(Exception):
            await running
        raise
    except Exception as error:  # a program may not await its worker before it shuts down
        logger.error("%s: the worker of %s has stopped: %s", job.topic, job.consumer, error)
        raise
