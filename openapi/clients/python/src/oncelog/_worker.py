"""Workers: they call a handler for each record of a consumer, and commit what is done."""

from __future__ import annotations

import math
import random
import time
from asyncio import CancelledError
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import suppress
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from functools import partial
from inspect import isawaitable
from typing import Any, Protocol
from uuid import uuid4

from ._concurrent import Dispatcher
from ._leases import CLAIM_WAIT_MS, Lease, Leases
from ._letters import check_dead_letter_topic, dead_letters, store_first_fit
from ._limits import Limits
from ._logs import logger
from ._reader import Start, start_text
from ._record import Outgoing, decode
from ._server import Error, Server, blames_content, invalid, path
from ._threads import Pool, settle, start_thread
from ._transaction import Transaction, Writer

# A turn ends after so many seconds, or bytes of results. Then its work is committed, and other partitions get theirs.
_TURN_TIME, _TURN_BYTES = 1.0, 256 << 10
_MAX_DELAY = 60.0  # seconds between two attempts, unless retry_delay is longer
MAX_CONCURRENCY = 256


class Flag(Protocol):
    """A threading.Event or an asyncio.Event."""

    def is_set(self) -> bool: ...


@dataclass(frozen=True, kw_only=True)
class Options:
    """The keyword arguments of `work` and `transform`, which README.md explains."""

    start: Start = "earliest"
    workers: int = 1
    concurrency: int = 1
    member: str | None = None
    lease: float = 30
    max_records: int = 1_000
    retry_delay: float = 1
    dead_letter_topic: str | None = None
    max_attempts: int = 10
    raw: bool = False
    stop: Flag | None = None

    def check(self, topic: str, transactional: bool) -> None:
        if min(self.workers, self.max_attempts) < 1:
            raise invalid("workers and max_attempts must be at least 1")
        if self.dead_letter_topic == topic:
            raise invalid("the dead-letter topic must differ from the topic that the worker reads")
        if type(self.concurrency) is not int or not 1 <= self.concurrency <= MAX_CONCURRENCY:
            raise invalid(f"concurrency must be a whole number from 1 to {MAX_CONCURRENCY}")
        if self.concurrency > 1 and transactional:
            raise invalid("transform cannot take concurrency, because it commits its results in order; use workers")
        if self.concurrency > 1 and self.workers > 1:
            raise invalid("concurrency cannot be combined with several workers; it already covers all partitions")


@dataclass
class Turn:
    """What the handler has done with the records of a lease."""

    results: list[list[Outgoing]] = field(default_factory=list)  # of each record that is done
    failure: BaseException | None = None  # at the record after them


Calls = Coroutine[Any, Any, None]  #: calls the handler


def _drive_here(calls: Calls) -> None:
    """Without a loop the coroutine awaits nothing, so one step runs all of it."""
    with suppress(StopIteration):
        calls.send(None)


@dataclass
class Job:
    """One call of `work` or `transform`."""

    server: Server
    writer: Writer
    topic: str
    consumer: str
    handler: Callable[..., Any]
    transactional: bool  # the handler also takes a Transaction
    options: Options
    on_loop: Callable[[Calls], Future[None]] | None = None  # starts a task, if the handler runs under asyncio
    halted: bool = False
    _context: Context = field(default_factory=copy_context)  # the caller's; each thread and task gets a copy
    _handlers: Pool = field(default_factory=lambda: Pool("oncelog-handler", MAX_CONCURRENCY))

    def stopped(self) -> bool:
        return self.halted or (self.options.stop is not None and self.options.stop.is_set())

    def run(self) -> None:
        """Works until it is stopped, has done all of a closed topic, or something fails for good."""
        options = self.options
        options.check(self.topic, self.transactional)
        try:
            claim = self._prepare()
        except Error as error:
            if error.retryable:  # then it was stopped while it waited for the server
                return
            raise
        name = options.member or uuid4().hex
        if options.concurrency > 1:
            return self._work_concurrently(f"{name}-0", claim)
        if options.workers == 1:
            return self._work(f"{name}-0", claim)
        pool = Pool("oncelog-worker", options.workers)
        try:
            names = [f"{name}-{n}" for n in range(options.workers)]
            running = [pool.submit(partial(self._context.copy().run, self._work, one, claim)) for one in names]
            pool.stand_in()
            wait(running, return_when=FIRST_COMPLETED)
        finally:
            self.halted = True
            pool.wait()
        for worker in running:
            worker.result()

    def _prepare(self) -> dict[str, Any]:
        """Returns what all claims have in common."""
        options = self.options
        claim: dict[str, Any] = {"from": start_text(options.start), "ttlMs": round(options.lease * 1000)}
        if options.raw or options.dead_letter_topic:
            claim["values"] = "both"
        if options.dead_letter_topic is not None:
            check_dead_letter_topic(self.server, options.dead_letter_topic, self.stopped)
        limits = Limits.ask(self.server, math.inf, self.stopped)
        if limits.closes_topics:
            claim["untilClosed"] = True
        if options.concurrency > 1:
            limits.require("done", "concurrency", since="0.7")
        if options.workers > 1:
            self._warn_of_idle_workers()
        return claim

    def _warn_of_idle_workers(self) -> None:
        count = self.server.call("GET", path("topics", self.topic), "partitions", math.inf, self.stopped)["partitions"]
        if self.options.workers <= count:
            return
        advice = "to handle several records of a partition at once, use concurrency instead of workers"
        if self.transactional:
            advice = "transform handles one record of a partition at a time, and concurrency is only for work"
        has = f"{count} partition" if count == 1 else f"{count} partitions"
        message = "%s has %s, so only %d of the %d workers can have work; %s"
        logger.warning(message, self.topic, has, count, self.options.workers, advice)

    def _leases(self, name: str, claim: dict[str, Any]) -> Leases:
        leases = Leases(self.server, self.writer, self.topic, self.consumer, name, claim, self.stopped)
        if self.options.member:
            leases.release_earlier_run()
        return leases

    def _work_concurrently(self, name: str, claim: dict[str, Any]) -> None:
        """The dispatcher has a thread of its own, where Ctrl-C cannot interrupt it halfway through a decision."""
        ended: Future[None] = Future()
        with self._leases(name, claim) as leases:
            if not start_thread("oncelog-worker", partial(settle, ended, Dispatcher(self, leases).run)):
                raise RuntimeError("concurrency needs threads, but Python cannot start one")
            try:
                wait([ended])
            finally:
                self.halted = True
                wait([ended])
        ended.result()

    def start_call(self, lease: Lease, record: dict[str, Any]) -> tuple[Turn, Future[None]]:
        """Hands one record to the handler, in a task or a thread of its own."""
        turn = Turn()
        calls = self._call_handler(lease, [record], turn)
        if self.on_loop:
            return turn, self._context.copy().run(self.on_loop, calls)
        return turn, self._handlers.run(partial(self._context.copy().run, _drive_here, calls))

    def _work(self, name: str, claim: dict[str, Any]) -> None:
        options, limit = self.options, self.options.max_records
        with self._leases(name, claim) as leases:
            while not self.stopped() and not leases.finished:
                for waiting in [lease for lease in leases.held if lease.lost or lease.retry_at <= time.monotonic()]:
                    leases.skip_erased(waiting)
                    self._take_turn(leases, waiting)
                due_ms = [round((lease.retry_at - time.monotonic()) * 1000) for lease in leases.held]
                if not self.stopped() and (lease := leases.claim(limit, max(0, min([CLAIM_WAIT_MS, *due_ms])))):
                    got = len(lease.records)
                    done = self._take_turn(leases, lease)
                    # A slow handler should not fetch records that it will not get to.
                    limit = min(options.max_records, 2 * (limit if done == got else max(done, 1)))

    def _take_turn(self, leases: Leases, lease: Lease) -> int:
        """Handles records and commits them. Keeps the lease only to retry one. Returns how many were handled."""
        turn = Turn()
        try:
            calls = self._call_handler(lease, lease.records, turn)
            if self.on_loop:
                self._context.copy().run(self.on_loop, calls).result()
            else:
                _drive_here(calls)
        except BaseException:  # such as Ctrl-C: what is done is done
            self.halted = True
            self._store(leases, lease, turn.results[:])
            raise
        failure = self.failure_of(turn)
        refusal = self._store(leases, lease, turn.results) if turn.results or not lease.records else None
        failure = refusal or failure
        if not failure or lease.lost or not self._retry_later(leases, lease, failure):
            leases.drop(lease, bool(lease.records))
        return len(turn.results)

    def failure_of(self, turn: Turn) -> BaseException | None:
        """Returns what the handler has raised. Cancelling the worker cancels the handler, which does not count."""
        return None if self.halted and isinstance(turn.failure, CancelledError) else turn.failure

    async def _call_handler(self, lease: Lease, records: list[dict[str, Any]], turn: Turn) -> None:
        """This is a coroutine so that asyncio can run a whole turn on its loop, with one change of threads."""
        end, size = time.monotonic() + _TURN_TIME, 0
        for record in decode(records, lease.partition, self.options.raw):
            if lease.lost or self.stopped() or (turn.results and (size > _TURN_BYTES or time.monotonic() > end)):
                return
            tx = Transaction() if self.transactional else None
            try:
                returned = self.handler(record, tx) if tx else self.handler(record)
                if self.on_loop:
                    returned = await returned
            except (Exception, CancelledError) as error:  # the handler may have awaited a task that was cancelled
                turn.failure = error
                return
            finally:
                results = tx._end() if tx else []
            if returned is not None and not self.on_loop and isawaitable(returned):
                raise TypeError("the handler is async, so use AsyncClient instead of Client")  # its record is not done
            if results:
                size += sum(len(result.json) for result in results)
            turn.results.append(results)

    def _store(self, leases: Leases, lease: Lease, results: list[list[Outgoing]]) -> Error | None:
        """Commits records with their results, in parts if the server refuses the whole.

        If it refuses the results of a single record, that is a failed attempt where dead letters are kept, and it is
        returned. Otherwise no retry could help, and it is raised.
        """
        if lease.lost:
            return None
        try:
            leases.commit(lease, len(results), [result for of_record in results for result in of_record])
        except Error as error:
            if half := len(results) // 2:
                return self._store(leases, lease, results[:half]) or self._store(leases, lease, results[half:])
            if self.options.dead_letter_topic and any(results) and blames_content(error):
                return error
            raise
        lease.failures = 0
        return None

    def _retry_later(self, leases: Leases, lease: Lease, failure: BaseException) -> bool:
        """Counts a failure at the first record. Returns False if the record has become a dead letter instead."""
        record = lease.records[0]
        lease.failures += 1
        lease.records, lease.end = [record], record["offset"] + 1
        delay = self.count_failure(lease, record, lease.failures, failure)
        if delay is None:
            store_first_fit(self.letters(lease, record, failure), lambda letter: leases.commit(lease, 1, [letter]))
            return False
        lease.retry_at = time.monotonic() + delay
        return True

    def count_failure(self, lease: Lease, record: dict[str, Any], attempt: int, failure: BaseException) -> float | None:
        """Logs a failed attempt. Returns the delay before the next, or None if it was the last."""
        logger.warning("%s: attempt %d has failed", self._origin(lease, record), attempt, exc_info=failure)
        is_last = self.options.dead_letter_topic and attempt >= self.options.max_attempts
        return None if is_last else self.delay_after(attempt)

    def delay_after(self, attempt: int) -> float:
        first = self.options.retry_delay
        return min(first * 2.0 ** min(attempt - 1, 30), max(_MAX_DELAY, first)) * random.uniform(0.8, 1.2)

    def letters(self, lease: Lease, record: dict[str, Any], failure: BaseException) -> Iterator[Outgoing]:
        topic = str(self.options.dead_letter_topic)
        return dead_letters(topic, record, self._origin(lease, record), self.consumer, failure)

    def _origin(self, lease: Lease, record: dict[str, Any]) -> str:
        return f"{self.topic}/{lease.partition}/{record['offset']}"
