"""The producer: it takes records without waiting, and has them sent in the background."""

from __future__ import annotations

import copy
import logging
import math
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import wait
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import count, islice
from numbers import Integral, Number
from typing import Any

from .._batches import Place
from .._blame import ClientClosed, InputRejected
from .._record import Ack, encode, partition_number
from .._runtime import exit as _exit
from .._runtime.logs import is_echo, report, reporting
from .._runtime.sigterm import GRACE
from .._runtime.thread_vars import ThreadVar
from .._runtime.threads import Pool
from .._server import Error, Server, Stopped, invalid, name_text
from .._topics import DELETED_TOPIC, Shape, Topics
from .batches import NEEDS_NEW_ID, Batches, CombinedFailure, Identity, Lane, as_verdict, stopped
from .callbacks import Callbacks
from .combiner import Combiner
from .combiner_request import Item
from .future import NO_CONTENT, Outcome, awaiting, resolve, wake_tasks
from .resume import Resume, Resumer

_MAX_UNSETTLED = 10_000  # records without an outcome, before send waits
_MAX_BATCH, _MAX_BATCH_BYTES = 2_500, 512 << 10
_MAX_PARTITIONS = 1_024
_LOOKUP_WAIT = 0.5  # seconds for which send waits to learn whether a topic exists
_MAX_LOOKUPS, _LOOKUP_TURN = 16, 5.0  # at once, and the seconds for which one waits for its turn

# True in a thread that stores batches. It runs their callbacks, so it must not wait for records.
_is_worker = ThreadVar("oncelog_is_worker", default=False)


@dataclass(eq=False)
class _Intake(Lane):
    """The records of a topic whose partitions the server has not told yet, or not for a long time."""

    began: float = field(default_factory=lambda: time.monotonic())
    in_send: set[Outcome] = field(default_factory=set)  # their `send` has not returned, and can raise a refusal


class Producer:
    """Holds the records of one process until their outcome is known."""

    def __init__(
        self, server: Server, topics: Topics, name: str | None, buffer_bytes: int, resume: Resume, may_combine: bool
    ) -> None:
        self._server, self._topics, self._name = server, topics, name
        self._batches = Batches(server, topics, name)
        self._resumer = Resumer(server, name, self._batches.claimed, resume != "unchecked") if name and resume else None
        self._known_shape = (self._resumer or topics).known
        self._counted = bool(resume)  # the program resumes or has called `place`, so no record may be missing
        self._failure: Exception | None = None  # no more records are taken after it
        self._next_turn = count().__next__
        self._lanes: dict[str, dict[int, Lane]] = {}  # by topic and partition
        self._intakes: dict[str, _Intake] = {}
        self._busy: set[Lane] = set()
        self._lock = threading.RLock()  # of the lanes, the room and the verdicts
        self._changed = threading.Condition(self._lock)  # not for `with`: Ctrl-C could leave it locked
        self._callbacks = Callbacks(self._lock, self._changed)
        self._room, self._free_bytes = _MAX_UNSETTLED, buffer_bytes
        self._draining: list[int] = []  # the threads that are in `drain`
        self._unsettled: dict[Outcome, str] = {}  # with their topics
        self._failed: dict[str, Error] = {}  # the first error of each topic since the last flush
        self._incomplete: dict[str, Error] = {}  # the same since the last attempt to close the topic
        self._workers = Pool("oncelog", _MAX_PARTITIONS)  # one for each busy lane or combined request
        self._combiner = Combiner(server, self._batches, self._lock, _batch_length, self._busy)
        self._may_combine = may_combine
        self._lookups = threading.Semaphore(_MAX_LOOKUPS)
        self._has_sent = self._has_warned_of_keys = self._has_warned_of_stop = False
        self.closed = False
        self.interrupted = False  # an exception is ending the `with` block, so the input is known to be incomplete

    def prepare(self, topic: str, value: Any, key: str | bytes | None, partition: int | None, *rest: Any) -> Outcome:
        """Encodes a record for `send`. If that fails, a counted producer stops, as after a refusal."""
        if not self._has_sent:
            self._has_sent = True
            _exit.drain_at_exit(self)
        try:
            encoded = encode(topic, value, key, partition, *rest)
            if self._resumer and partition is not None and not isinstance(partition, Integral):
                # Its records might not be counted with those that earlier runs have stored.
                raise invalid(f"the partition must be an integer, not {type(partition).__name__}")
            return Outcome(encoded, self._server.deadline(), self._lock, self._callbacks, is_echo())
        except Exception as error:
            if self._counted:  # later records must not get its sequence
                self.stop(error)
            raise

    def send(self, outcome: Outcome, blocking: bool = True) -> bool:
        """Queues a record. If the buffer is full, it waits for room, or without `blocking` returns False."""
        record = outcome.record
        with self._lock:
            if not self._may_send():
                if not blocking:
                    return False
                self._changed.wait_for(self._may_send)
                outcome.deadline = self._server.deadline()
            if self._failure:
                raise self._refusal_after(self._failure)
            if self.closed:
                raise ClientClosed("the client is closed, so this record would not be stored; `with` opens it again")
            intake, shape = self._intakes.get(record.topic), self._known_shape(record.topic)
            if shape and not intake:
                if self._resumer and (verdict := self._resumer.accept(record, shape)):
                    self._skip(outcome, verdict)
                    return True
                self._queue(self._lane(outcome, shape), outcome)
            else:
                intake = self._take_in(outcome)
            # Decided under the lock: a lookup that fails takes the record out of `in_send`, and leaves its error to us.
            must_raise = intake is not None and outcome in intake.in_send
            self._unsettled[outcome] = record.topic
            self._room -= 1  # last: after Ctrl-C there may be too much room, but never too little
            self._free_bytes -= len(record.json)
        self._workers.stand_in()
        if intake and must_raise:
            self._raise_if_refused(intake, outcome)
        if not _is_worker.get():
            if _exit.is_too_late():
                _exit.drain(last=True)
            elif not _exit.guard() and not outcome.waiter:
                self._wait_unguarded(outcome, record.topic)
        return True

    def _skip(self, outcome: Outcome, verdict: Ack | Error) -> None:
        """Acknowledges a record that an earlier run has stored, or raises if it shows that the input has changed."""
        if isinstance(verdict, Error):
            self.stop(verdict)
            raise copy.copy(verdict)

        outcome.verdict, outcome.record = verdict, NO_CONTENT
        wake_tasks([outcome])

    def _refusal_after(self, failure: Exception) -> Error:
        """Returns the error for a later record. An error about the whole input keeps its code, whoever gets it."""
        if self._resumer and isinstance(failure, Error) and failure.code in ("sequence-reused", "unsupported"):
            return InputRejected(failure.code, failure.args[1], failure.outcome, failure.retryable, **failure.problem)
        return stopped(failure)

    def _wait_unguarded(self, outcome: Outcome, topic: str) -> None:
        """Does at once what a handler of SIGTERM would do later: waits a while for a record, or else logs it."""
        with self._lock:
            self._changed.wait_for(lambda: outcome.verdict, GRACE)
        if not outcome.verdict and not outcome.muted:
            why = "the server has not answered yet, and the record is lost if this process is terminated now"
            _report(topic, 1, "perhaps not stored", why)

    def _may_send(self) -> bool:
        """A callback must not wait, because it keeps the next batch from making room. Nor may a signal's handler."""
        if self._room > 0 and self._free_bytes > 0 and not self._draining:
            return True
        return _is_worker.get() or threading.get_ident() in self._draining

    def _lane(self, outcome: Outcome, shape: Shape) -> Lane:
        record = outcome.record
        # A named producer keeps to one partition, or `place` could not count the records. If it resumes, the
        # record has been given its partition already.
        partition = (record.partition or 0) if self._name else record.route(shape.partitions, self._next_turn)
        if self._name and record.partition is None and record.key is not None and shape.partitions > 1:
            self._warn_of_unrouted_keys(record.topic)

        try:
            return self._lanes[record.topic][partition]
        except KeyError:
            lane = Lane(record.topic, partition, min(_MAX_BATCH_BYTES, shape.max_batch_bytes), shape.in_kafka)
            return self._lanes.setdefault(record.topic, {}).setdefault(partition, lane)

    def _warn_of_unrouted_keys(self, topic: str) -> None:
        if self._has_warned_of_keys:
            return

        self._has_warned_of_keys = True
        message = '%s: the named producer "%s" sends all keys to partition 0; with resume, a new import spreads them'
        with reporting("later"):  # a log handler must not run under the producer's lock
            report(logging.WARNING, message, topic, self._name)

    def _queue(self, lane: Lane, outcome: Outcome) -> None:
        if lane not in self._busy:
            self._combiner.note_busy(len(self._busy) + 1)
            self._schedule(lane)
            self._busy.add(lane)
        outcome.lane = lane
        lane.waiting.append(outcome)

    def _schedule(self, lane: Lane) -> None:
        if not self._offer_to_combiner(lane):
            self._start_worker(partial(self._work, lane))

    def _offer_to_combiner(self, lane: Lane) -> bool:
        return self._may_combine and not isinstance(lane, _Intake) and self._combiner.offer(lane, self._start_collector)

    def _start_collector(self) -> None:
        self._start_worker(self._send_combined)

    def _start_worker(self, work: Callable[[], None]) -> None:
        self._workers.submit(partial(_as_worker, work))

    def _take_in(self, outcome: Outcome) -> _Intake:
        topic = outcome.record.topic
        intake = self._intakes.get(topic) or _Intake(topic, -1, _MAX_BATCH_BYTES)
        self._queue(intake, outcome)
        self._intakes[topic] = intake
        if not outcome.waiter and topic not in self._lanes and not self._topics.would_create(topic):
            intake.in_send.add(outcome)
        return intake

    def _raise_if_refused(self, intake: _Intake, outcome: Outcome) -> None:
        """Waits briefly for the lookup of a topic, so that `send` raises for a wrong name or token.

        It does not wait while the server owes an earlier answer. Nor is it called for a topic that the server would
        create: a loop that begins many streams would wait once for each.
        """
        with self._lock:
            try:
                left = next(iter(self._intakes.values()), intake).began + _LOOKUP_WAIT - time.monotonic()
                self._changed.wait_for(lambda: outcome not in intake.in_send, max(0, left))
            finally:
                intake.in_send.discard(outcome)
        if outcome.handed_over and isinstance(outcome.verdict, Error):
            raise outcome.verdict

    @property
    def resumes(self) -> bool:
        return self._resumer is not None

    def reserve_id(self, request_id: Callable[[], Identity]) -> bool:
        """See `Batches.reserve_id`."""
        return self._batches.reserve_id(request_id)

    def claim_name(self, deadline: float, stop: Stopped) -> None:
        """See `Batches.claim_name`."""
        self._batches.claim_name(deadline, stop)

    def stop(self, failure: Exception) -> None:
        """Refuses all records that have not been queued yet."""
        with self._lock:
            self._failure = self._failure or failure
            self._warn_of_stop("at all", failure)

    def _warn_of_stop(self, where: str, failure: Exception) -> None:
        """Tells a program that ignores its errors that they will not end by themselves. Call it under the lock."""
        if self._has_warned_of_stop:
            return

        self._has_warned_of_stop = True
        message = 'the named producer "%s" has stopped, and sends no more records %s until you create a new client: %s'
        with reporting("later"):
            report(logging.WARNING, message, self._name, where, str(failure))

    def abandon(self, outcome: Outcome, topic: str) -> None:
        """Notes that the task that has sent a record no longer waits for it. Its error must not go unseen."""
        with self._lock:
            outcome.waiter, outcome.awaited, outcome.handed_over = None, False, False
            if not isinstance(error := outcome.verdict, Error):
                return
            self._failed.setdefault(topic, error)
        _report_failure(topic, 1, error)

    def flush(self, topic: str | None = None) -> None:
        """Waits until the records sent so far, or those of one topic, are on disk. Raises the first new error."""
        outcomes = self._outcomes(topic)
        with awaiting(outcomes):
            self._wait(outcomes)
        with self._lock:
            errors = [self._failed.pop(name) for name in list(self._failed) if topic in (None, name)]
            errors += [outcome.verdict for outcome in outcomes if isinstance(outcome.verdict, Error)]
        if errors:
            raise errors[0]

    def flush_to_close(self, topic: str) -> None:
        """Like `flush`, but also raises an error that has gone to another caller, such as the record's own task."""
        try:
            self.flush(topic)
        except Error:
            self._incomplete.pop(topic, None)
            raise
        if error := self._incomplete.pop(topic, None):
            raise error
        self._check_input_stored(topic)

    def _check_input_stored(self, topic: str | None = None) -> None:
        """Raises unless a resuming producer has stored its whole input. An earlier `flush` does not clear the error."""
        if not self._resumer:
            return
        if self._failure:
            raise self._failure
        self._resumer.check_complete(topic)

    def _outcomes(self, topic: str | None) -> list[Outcome]:
        return [outcome for outcome, its_topic in self._unsettled.copy().items() if topic in (None, its_topic)]

    def _wait(self, outcomes: list[Outcome]) -> None:
        if self._callbacks.is_running():
            return self._callbacks.wait_for_all(outcomes)

        with self._lock:
            for outcome in outcomes:
                while not outcome.verdict:
                    self._changed.wait()
        wait(watched := [outcome for outcome in outcomes if outcome.watched])
        for outcome in watched:
            self._unsettled.pop(outcome, None)

    def drain(self, deadline: float = math.inf) -> bool:
        """Waits for all records, also those that their callbacks send. Other threads' new records wait meanwhile."""
        timeout = None if deadline == math.inf else max(0, deadline - time.monotonic())
        with self._lock:
            if timeout is not None:
                self._combiner.note_time_left(timeout)
            self._draining.append(threading.get_ident())
            try:
                return self._changed.wait_for(lambda: not self._busy, timeout)
            finally:
                self._draining.remove(threading.get_ident())
                self._changed.notify_all()

    def is_idle(self) -> bool:
        with self._lock:
            return self._room >= _MAX_UNSETTLED

    def report_unsettled(self) -> None:
        left = {outcome: topic for outcome, topic in self._unsettled.copy().items() if not outcome.muted}
        for outcome in left:
            outcome.muted = True
        for topic, records in Counter(left.values()).items():
            _report(topic, records, "perhaps not stored", "the program was stopped before the server had answered")

    def close(self) -> None:
        """Flushes, takes no more records, and checks a resumed input unless it was interrupted."""
        with awaiting(self._outcomes(None)), self._lock:
            if self._callbacks.is_running():
                self._wait_to_close_in_callback()
            elif not _is_worker.get():
                self.drain()
            self.closed = True

        try:
            self.flush()
            if not self.interrupted:
                self._check_input_stored()
        finally:
            if self._resumer:
                self._resumer.cancel_exit_warning()

    def _wait_to_close_in_callback(self) -> None:
        """Leaves the client open if the wait would deadlock, because its records still need the connections."""
        was_closed, self.closed = self.closed, True
        try:
            self._callbacks.wait_for_all(self._outcomes(None))
        except RuntimeError:
            self.closed = was_closed
            raise

    @contextmanager
    def ending(self, topic: str) -> Iterator[None]:
        """Waits for the records of a topic, and forgets the topic once the block has closed or deleted it."""
        if not _is_worker.get():
            self._wait(self._outcomes(topic))
        with self._lock:
            before = [(lane, lane.place) for lane in self._lanes.get(topic, {}).values()]
        yield
        self._topics.forget(topic)
        self._incomplete.pop(topic, None)
        with self._lock:
            self._batches.dropped = True  # also without a lane: the claim may list records of earlier runs
            if self._resumer:
                self._resumer.forget_topic(topic)
            if all(outcome.verdict for outcome in self._outcomes(topic)):
                for lane, place in before:
                    # A lane that has stored more may have done so in a new topic, so its numbers have to go on.
                    if lane.place is place:
                        self._drop(lane)

    def _drop(self, lane: Lane) -> None:
        self._topics.forget(lane.topic)
        lanes = self._lanes.get(lane.topic, {})
        if lanes.get(lane.partition) is lane:
            del lanes[lane.partition]
            self._batches.dropped = True
        if not lanes:
            self._lanes.pop(lane.topic, None)

    def place(self, topic: str, partition: int) -> Place:
        if not self._name:
            raise ValueError('place() needs a named producer; create the client as Client(url, producer="NAME")')
        if self._resumer:
            raise ValueError("place() cannot be used with resume, which skips stored records itself; send them all")
        topic, partition = name_text(topic), partition_number(partition)
        if not isinstance(partition, Number):  # it would seem to have no records, and the import would be repeated
            raise invalid(f"the partition must be an integer, not {partition!r}")

        self._counted = True
        if not _is_worker.get():
            self._wait(self._outcomes(None))  # or the program would send their lines again
            _exit.relax()
        lane = self._lanes.get(topic, {}).get(partition)
        return lane.place if lane and lane.producer else self._batches.place(topic, partition, self._server.deadline())

    def _work(self, lane: Lane) -> None:
        """Stores the waiting records of a lane. Records that arrive during one batch go into the next.

        No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
        """
        while True:
            with lane.turn:
                if not (batch := self._next_batch(lane)):
                    return
                self._store(lane, batch)

            with self._lock:
                self._combiner.note_busy(len(self._busy))
                if lane.waiting and self._offer_to_combiner(lane):
                    return

    def _store(self, lane: Lane, batch: list[Outcome], failure: CombinedFailure | None = None) -> None:
        with _reporting_for(batch):
            if isinstance(lane, _Intake):
                return self._route(lane, batch)
            for part, verdicts in self._batches.store(lane, batch, partial(self._full_batch, lane), failure):
                if isinstance(verdicts, Error) and not lane.producer:
                    part = part + self._take_overdue(lane, verdicts)
                self._settle(lane, part, verdicts)

    def _take_overdue(self, lane: Lane, error: Error) -> list[Outcome]:
        """Takes the waiting records whose time is up, after a request for their topic or a producer id was given up.

        They fail with its error, or each of their batches would wait for a timeout of its own.
        """
        is_outage = error.retryable and error.code not in NEEDS_NEW_ID
        if lane.failure or not is_outage:
            return []

        overdue, now = [], time.monotonic()
        with self._lock:
            while lane.waiting and lane.waiting[0].deadline < now:
                overdue.append(lane.waiting.popleft())
        return overdue

    def _send_combined(self) -> None:
        """Sends the batches of many lanes in one request. A lane whose batch fails goes on in its own thread."""
        items, alone = self._combiner.collect(self._start_collector)
        for lane in alone:
            self._start_worker(partial(self._work, lane))
        if not items:
            return

        with _reporting_for([outcome for item in items for outcome in item.batch]):
            results = self._combiner.post(items)

        stored: list[Outcome] = []
        unfinished: deque[Callable[[], object]] = deque()
        with self._lock:
            self._combiner.note_busy(len(self._busy))
            for item, result in zip(items, results, strict=True):
                if isinstance(result, CombinedFailure):
                    self._start_worker(partial(self._store_alone, item, result))
                    continue

                stored += item.batch
                if watched := self._give_verdicts(item.batch, item.lane.advance(len(item.batch), result)):
                    unfinished.append(partial(self._finish_watched, item, watched))
                else:
                    self._end_turn(item.lane)
        wake_tasks(stored)
        self._workers.share(unfinished)  # a slow callback of one partition must not stop the others

    def _store_alone(self, item: Item, failure: CombinedFailure) -> None:
        self._store(item.lane, item.batch, failure)
        self._end_turn(item.lane)

    def _finish_watched(self, item: Item, watched: list[Outcome]) -> None:
        with _reporting_for(item.batch):
            self._resolve(item.lane, watched)
        self._end_turn(item.lane)

    def _end_turn(self, lane: Lane) -> None:
        """Lets a lane go on after its batch from a combined request is settled."""
        with self._lock:
            lane.turn.release()
            if lane.waiting:
                self._schedule(lane)
            else:
                self._mark_idle(lane)

    def _next_batch(self, lane: Lane) -> list[Outcome]:
        with self._lock:
            batch = [lane.waiting.popleft() for _ in range(_batch_length(lane))]
            if batch:
                self._busy.add(lane)
            else:
                self._mark_idle(lane)
        return batch

    def _mark_idle(self, lane: Lane) -> None:
        self._busy.discard(lane)
        if self._intakes.get(lane.topic) is lane:
            del self._intakes[lane.topic]
        if lane.closed:
            self._drop(lane)
        self._changed.notify_all()  # for `drain`

    def _full_batch(self, lane: Lane) -> list[Outcome]:
        """Returns the next batch if no other record fits into it. Smaller ones would only cost more requests."""
        with self._lock:
            length = _batch_length(lane)
            return [lane.waiting.popleft() for _ in range(length)] if length < len(lane.waiting) else []

    def _route(self, intake: _Intake, batch: list[Outcome]) -> None:
        """Looks a topic up, and moves all its records to the lanes of their partitions."""
        try:
            if intake.failure:
                raise self._refusal_after(intake.failure)
            shape = self._look_up(intake.topic, batch[-1].deadline)
            if self._resumer:
                self._resumer.load()
        except Exception as raised:
            error = as_verdict(raised)
            error.outcome = "not-applied"
            return self._settle(intake, batch + self._take_overdue(intake, error), error)

        unsent: list[tuple[Outcome, Ack | Error]] = []
        with self._lock:
            for outcome in (*batch, *intake.waiting):
                if self._resumer and (verdict := self._resumer.accept(outcome.record, shape)):
                    unsent.append((outcome, verdict))
                else:
                    self._queue(self._lane(outcome, shape), outcome)
            intake.waiting.clear()
            intake.in_send.clear()
            # The intake ends before another record can join it. It stays busy, so `drain` waits for the rest.
            if self._intakes.get(intake.topic) is intake:
                del self._intakes[intake.topic]
            self._changed.notify_all()

        self._settle_unsent(intake, unsent)

    def _settle_unsent(self, intake: _Intake, unsent: list[tuple[Outcome, Ack | Error]]) -> None:
        """Settles the records that the resumer has skipped, and then those that it has refused."""
        if skipped := {outcome: verdict for outcome, verdict in unsent if isinstance(verdict, Ack)}:
            self._settle(intake, list(skipped), list(skipped.values()))
        if refused := {outcome: verdict for outcome, verdict in unsent if isinstance(verdict, Error)}:
            self._settle(intake, list(refused), next(iter(refused.values())))

    def _look_up(self, topic: str, deadline: float) -> Shape:
        """Asks about a few topics at a time, because httpx becomes very slow with hundreds of connections."""
        has_turn = self._lookups.acquire(timeout=max(0, min(_LOOKUP_TURN, deadline - time.monotonic())))
        try:
            return self._topics.get(topic, deadline)
        except Error as error:
            # A failed lookup stops a named producer in all topics. One deleted stream must stop only its own lane.
            routes_keys = not self._name or self._resumer
            if routes_keys or not error._is_auto_create_paused:
                raise
            return DELETED_TOPIC
        finally:
            if has_turn:
                self._lookups.release()

    def _settle(self, lane: Lane, batch: list[Outcome], verdicts: list[Ack] | Error) -> None:
        """Gives records their verdicts. It logs an error if nobody has asked: the program may never call `flush`."""
        if isinstance(verdicts, Error) and not self._name:  # a named producer has stopped in this partition
            self._topics.note_failed_write(lane.topic, lane.partition, verdicts)
        if self._resumer and isinstance(verdicts, Error):
            verdicts = self._resumer.explain(lane.topic, lane.partition, verdicts)

        each: Sequence[Ack | Error] = [verdicts] * len(batch) if isinstance(verdicts, Error) else verdicts
        with self._lock:
            unnoticed = self._note_failure(lane, batch, verdicts) if isinstance(verdicts, Error) else 0
            watched = self._give_verdicts(batch, each)
        wake_tasks(batch)
        if watched:
            self._resolve(lane, watched)
        if unnoticed and isinstance(verdicts, Error):
            with reporting("later"):  # also if the lane's work began with a batch that was muted
                _report_failure(lane.topic, unnoticed, verdicts)

    def _give_verdicts(self, batch: list[Outcome], verdicts: Sequence[Ack | Error]) -> list[Outcome]:
        """Call it under the lock. Returns the records that need `_resolve`, because the program uses their futures."""
        watched = []
        self._free_bytes += sum([len(outcome.record.json) for outcome in batch])
        for outcome, verdict in zip(batch, verdicts, strict=True):
            outcome.verdict, outcome.record = verdict, NO_CONTENT
            if outcome.watched:
                watched.append(outcome)
            else:
                self._unsettled.pop(outcome, None)

        self._room += len(batch)
        self._changed.notify_all()
        return watched

    def _resolve(self, lane: Lane, watched: list[Outcome]) -> None:
        """Call it without the lock, because it runs the program's callbacks."""
        with self._callbacks.running(lane):
            for outcome in watched:
                resolve(outcome, outcome.verdict)
                self._unsettled.pop(outcome, None)

    def _note_failure(self, lane: Lane, batch: list[Outcome], error: Error) -> int:
        """Keeps an error for `flush` and `close_topic`. Returns how many failures have to be logged."""
        if isinstance(lane, _Intake):
            for outcome in lane.in_send.intersection(batch):
                outcome.awaited = outcome.handed_over = True
                lane.in_send.remove(outcome)
        if error.code in ("topic-closed", "unknown-topic"):  # then there is nothing to keep open
            self._incomplete.pop(lane.topic, None)
        else:
            self._incomplete.setdefault(lane.topic, copy.copy(error))  # the copy never gets a traceback
        raised_by_send = all(outcome.handed_over for outcome in batch)
        if not raised_by_send:
            self._failed.setdefault(lane.topic, error)
        if isinstance(lane, _Intake) and self._name and (self._counted or not raised_by_send):
            lane.failure = lane.failure or error  # later records must not get their sequence
            self.stop(lane.failure)
        elif self._resumer:
            self.stop(error)
        elif lane.failure and lane.failure.code != "topic-closed":  # that is the normal end of a stream
            self._warn_of_stop(f"to partition {lane.partition} of {lane.topic}, and perhaps to others,", lane.failure)
        return sum(not (outcome.awaited or outcome.muted) for outcome in batch)


def _as_worker(work: Callable[[], None]) -> None:
    before = _is_worker.set(True)  # the thread may be one of the program's
    try:
        work()
    finally:
        _is_worker.reset(before)


def _reporting_for(batch: list[Outcome]) -> AbstractContextManager[None]:
    return reporting("never" if all(outcome.muted for outcome in batch) else "later")


def _batch_length(lane: Lane) -> int:
    """Returns how many of the waiting records go into the next batch."""
    length, size = 0, 0
    for outcome in islice(lane.waiting, _MAX_BATCH):
        size += len(outcome.record.json)
        if length and size > lane.max_bytes:
            break
        length += 1
    return length


def _report_failure(topic: str, records: int, error: Error) -> None:
    _report(topic, records, "not stored" if error.outcome == "not-applied" else "perhaps not stored", error)


def _report(topic: str, records: int, fate: str, why: object) -> None:
    report(logging.ERROR, "%s: %d %s %s: %s", topic, records, "record" if records == 1 else "records", fate, why)
