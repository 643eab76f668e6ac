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
from .._runtime.logs import is_in_log_handler, report, reporting
from .._runtime.sigterm import GRACE
from .._runtime.thread_vars import ThreadVar
from .._runtime.threads import ThreadPool
from .._server import Error, Server, Stopped, invalid, name_text
from .._topics import DELETED_TOPIC, TopicMetadata, Topics
from .batches import NEEDS_NEW_ID, BatchSender, CombinedFailure, PartitionQueue, ProducerId, detached_error, stopped
from .callbacks import Callbacks
from .combiner import Combiner
from .combiner_request import CombinedBatch
from .future import NO_CONTENT, RecordFuture, awaiting, set_future_result, wake_tasks
from .resume import RecordSkipper, Resume

_MAX_PENDING_RECORDS = 10_000  # records without an outcome, before send waits
_MAX_BATCH, _MAX_BATCH_BYTES = 2_500, 512 << 10
_MAX_PARTITIONS = 1_024
_LOOKUP_WAIT = 0.5  # seconds for which send waits to learn whether a topic exists
_MAX_LOOKUPS, _MAX_LOOKUP_DELAY = 16, 5.0  # at once, and the seconds for which one waits for its turn

# True in a thread that stores batches. It runs their callbacks, so it must not wait for records.
is_sender_thread = ThreadVar("oncelog_is_worker", default=False)


@dataclass(eq=False)
class UnroutedRecords(PartitionQueue):
    """The records of a topic whose partitions the server has not told yet, or not for a long time."""

    began: float = field(default_factory=lambda: time.monotonic())
    in_send: set[RecordFuture] = field(default_factory=set)  # their `send` has not returned, and can raise a refusal


class Producer:
    """Holds the records of one process until their outcome is known."""

    def __init__(
        self, server: Server, topics: Topics, name: str | None, buffer_bytes: int, resume: Resume, may_combine: bool
    ) -> None:
        self._server, self._topics, self._name = server, topics, name
        self._batch_sender = BatchSender(server, topics, name)
        self._skipper = (
            RecordSkipper(server, name, self._batch_sender.claimed, resume != "unchecked") if name and resume else None
        )
        self._known_metadata = (self._skipper or topics).known
        self._counts_records = bool(resume)  # the program resumes or has called `place`, so no record may be missing
        self._failure: Exception | None = None  # no more records are taken after it
        self._next_round_robin = count().__next__
        self._queues: dict[str, dict[int, PartitionQueue]] = {}  # by topic and partition
        self._unrouted: dict[str, UnroutedRecords] = {}
        self._busy: set[PartitionQueue] = set()
        self._lock = threading.RLock()  # of the lanes, the room and the verdicts
        self._changed = threading.Condition(self._lock)  # not for `with`: Ctrl-C could leave it locked
        self._callbacks = Callbacks(self._lock, self._changed)
        self._free_records, self._free_bytes = _MAX_PENDING_RECORDS, buffer_bytes
        self._draining: list[int] = []  # the threads that are in `drain`
        self._pending: dict[RecordFuture, str] = {}  # with their topics
        self._errors_for_flush: dict[str, Error] = {}  # the first error of each topic since the last flush
        self._errors_for_close_topic: dict[str, Error] = {}  # the same since the last attempt to close the topic
        self._sender_threads = ThreadPool("oncelog", _MAX_PARTITIONS)  # one for each busy lane or combined request
        self._combiner = Combiner(server, self._batch_sender, self._lock, _batch_length, self._busy)
        self._may_combine = may_combine
        self._lookups = threading.Semaphore(_MAX_LOOKUPS)
        self._has_sent = self._has_warned_of_keys = self._has_warned_of_stop = False
        self.closed = False
        self.interrupted = False  # an exception is ending the `with` block, so the input is known to be incomplete

    def prepare(
        self, topic: str, value: Any, key: str | bytes | None, partition: int | None, *rest: Any
    ) -> RecordFuture:
        """Encodes a record for `send`. If that fails, a counted producer stops, as after a refusal."""
        if not self._has_sent:
            self._has_sent = True
            _exit.drain_at_exit(self)
        try:
            encoded = encode(topic, value, key, partition, *rest)
            if self._skipper and partition is not None and not isinstance(partition, Integral):
                # Its records might not be counted with those that earlier runs have stored.
                raise invalid(f"the partition must be an integer, not {type(partition).__name__}")
            return RecordFuture(encoded, self._server.deadline(), self._lock, self._callbacks, is_in_log_handler())
        except Exception as error:
            if self._counts_records:  # later records must not get its sequence
                self.stop(error)
            raise

    def send(self, future: RecordFuture, blocking: bool = True) -> bool:
        """Queues a record. If the buffer is full, it waits for room, or without `blocking` returns False."""
        record = future.record
        with self._lock:
            if not self._may_send():
                if not blocking:
                    return False
                self._changed.wait_for(self._may_send)
                future.deadline = self._server.deadline()
            if self._failure:
                raise self._refusal_after(self._failure)
            if self.closed:
                raise ClientClosed("the client is closed, so this record would not be stored; `with` opens it again")
            unrouted, metadata = self._unrouted.get(record.topic), self._known_metadata(record.topic)
            if metadata and not unrouted:
                if self._skipper and (result := self._skipper.accept(record, metadata)):
                    self._skip(future, result)
                    return True
                self._enqueue(self._queue_for(future, metadata), future)
            else:
                unrouted = self._add_unrouted(future)
            # Decided under the lock: a lookup that fails takes the record out of `in_send`, and leaves its error to us.
            must_raise = unrouted is not None and future in unrouted.in_send
            self._pending[future] = record.topic
            self._free_records -= 1  # last: after Ctrl-C there may be too much room, but never too little
            self._free_bytes -= len(record.json)
        self._sender_threads.run_if_threadless()
        if unrouted and must_raise:
            self._raise_if_refused(unrouted, future)
        if not is_sender_thread.get():
            if _exit.is_too_late():
                _exit.drain(last=True)
            elif not _exit.guard_against_sigterm() and not future.waiter:
                self._wait_unguarded(future, record.topic)
        return True

    def _skip(self, future: RecordFuture, result: Ack | Error) -> None:
        """Acknowledges a record that an earlier run has stored, or raises if it shows that the input has changed."""
        if isinstance(result, Error):
            self.stop(result)
            raise copy.copy(result)

        future.ack_or_error, future.record = result, NO_CONTENT
        wake_tasks([future])

    def _refusal_after(self, failure: Exception) -> Error:
        """Returns the error for a later record. An error about the whole input keeps its code, whoever gets it."""
        if self._skipper and isinstance(failure, Error) and failure.code in ("sequence-reused", "unsupported"):
            return InputRejected(failure.code, failure.args[1], failure.outcome, failure.retryable, **failure.problem)
        return stopped(failure)

    def _wait_unguarded(self, future: RecordFuture, topic: str) -> None:
        """Does at once what a handler of SIGTERM would do later: waits a while for a record, or else logs it."""
        with self._lock:
            self._changed.wait_for(lambda: future.ack_or_error, GRACE)
        if not future.ack_or_error and not future.muted:
            reason = "the server has not answered yet, and the record is lost if this process is terminated now"
            _report(topic, 1, "perhaps not stored", reason)

    def _may_send(self) -> bool:
        """A callback must not wait, because it keeps the next batch from making room. Nor may a signal's handler."""
        if self._free_records > 0 and self._free_bytes > 0 and not self._draining:
            return True
        return is_sender_thread.get() or threading.get_ident() in self._draining

    def _queue_for(self, future: RecordFuture, metadata: TopicMetadata) -> PartitionQueue:
        record = future.record
        # A named producer keeps to one partition, or `place` could not count the records. If it resumes, the
        # record has been given its partition already.
        partition = (record.partition or 0) if self._name else record.route(metadata.partitions, self._next_round_robin)
        if self._name and record.partition is None and record.key is not None and metadata.partitions > 1:
            self._warn_of_unrouted_keys(record.topic)

        try:
            return self._queues[record.topic][partition]
        except KeyError:
            queue = PartitionQueue(
                record.topic, partition, min(_MAX_BATCH_BYTES, metadata.max_batch_bytes), metadata.in_kafka
            )
            return self._queues.setdefault(record.topic, {}).setdefault(partition, queue)

    def _warn_of_unrouted_keys(self, topic: str) -> None:
        if self._has_warned_of_keys:
            return

        self._has_warned_of_keys = True
        message = '%s: the named producer "%s" sends all keys to partition 0; with resume, a new import spreads them'
        with reporting("later"):  # a log handler must not run under the producer's lock
            report(logging.WARNING, message, topic, self._name)

    def _enqueue(self, queue: PartitionQueue, future: RecordFuture) -> None:
        if queue not in self._busy:
            self._combiner.note_busy(len(self._busy) + 1)
            self._schedule(queue)
            self._busy.add(queue)
        future.queue = queue
        queue.waiting.append(future)

    def _schedule(self, queue: PartitionQueue) -> None:
        if not self._offer_to_combiner(queue):
            self._start_thread(partial(self._send_queue, queue))

    def _offer_to_combiner(self, queue: PartitionQueue) -> bool:
        return (
            self._may_combine
            and not isinstance(queue, UnroutedRecords)
            and self._combiner.offer(queue, self._start_collector)
        )

    def _start_collector(self) -> None:
        self._start_thread(self._send_combined)

    def _start_thread(self, work: Callable[[], None]) -> None:
        self._sender_threads.submit(partial(_as_sender_thread, work))

    def _add_unrouted(self, future: RecordFuture) -> UnroutedRecords:
        topic = future.record.topic
        unrouted = self._unrouted.get(topic) or UnroutedRecords(topic, -1, _MAX_BATCH_BYTES)
        self._enqueue(unrouted, future)
        self._unrouted[topic] = unrouted
        if not future.waiter and topic not in self._queues and not self._topics.would_create(topic):
            unrouted.in_send.add(future)
        return unrouted

    def _raise_if_refused(self, unrouted: UnroutedRecords, future: RecordFuture) -> None:
        """Waits briefly for the lookup of a topic, so that `send` raises for a wrong name or token.

        It does not wait while the server owes an earlier answer. Nor is it called for a topic that the server would
        create: a loop that begins many streams would wait once for each.
        """
        with self._lock:
            try:
                left = next(iter(self._unrouted.values()), unrouted).began + _LOOKUP_WAIT - time.monotonic()
                self._changed.wait_for(lambda: future not in unrouted.in_send, max(0, left))
            finally:
                unrouted.in_send.discard(future)
        if future.raised_by_send and isinstance(future.ack_or_error, Error):
            raise future.ack_or_error

    @property
    def resumes(self) -> bool:
        return self._skipper is not None

    def reserve_id(self, request_id: Callable[[], ProducerId]) -> bool:
        """See `BatchSender.reserve_id`."""
        return self._batch_sender.reserve_id(request_id)

    def claim_name(self, deadline: float, stop: Stopped) -> None:
        """See `BatchSender.claim_name`."""
        self._batch_sender.claim_name(deadline, stop)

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

    def abandon(self, future: RecordFuture, topic: str) -> None:
        """Notes that the task that has sent a record no longer waits for it. Its error must not go unseen."""
        with self._lock:
            future.waiter, future.awaited, future.raised_by_send = None, False, False
            if not isinstance(error := future.ack_or_error, Error):
                return
            self._errors_for_flush.setdefault(topic, error)
        _report_failure(topic, 1, error)

    def flush(self, topic: str | None = None) -> None:
        """Waits until the records sent so far, or those of one topic, are on disk. Raises the first new error."""
        futures = self._pending_futures(topic)
        with awaiting(futures):
            self._wait(futures)
        with self._lock:
            errors = [
                self._errors_for_flush.pop(name) for name in list(self._errors_for_flush) if topic in (None, name)
            ]
            errors += [future.ack_or_error for future in futures if isinstance(future.ack_or_error, Error)]
        if errors:
            raise errors[0]

    def flush_to_close(self, topic: str) -> None:
        """Like `flush`, but also raises an error that has gone to another caller, such as the record's own task."""
        try:
            self.flush(topic)
        except Error:
            self._errors_for_close_topic.pop(topic, None)
            raise
        if error := self._errors_for_close_topic.pop(topic, None):
            raise error
        self._check_input_stored(topic)

    def _check_input_stored(self, topic: str | None = None) -> None:
        """Raises unless a resuming producer has stored its whole input. An earlier `flush` does not clear the error."""
        if not self._skipper:
            return
        if self._failure:
            raise self._failure
        self._skipper.check_complete(topic)

    def _pending_futures(self, topic: str | None) -> list[RecordFuture]:
        return [future for future, its_topic in self._pending.copy().items() if topic in (None, its_topic)]

    def _wait(self, futures: list[RecordFuture]) -> None:
        if self._callbacks.is_running():
            return self._callbacks.wait_for_all(futures)

        with self._lock:
            for future in futures:
                while not future.ack_or_error:
                    self._changed.wait()
        wait(initialized := [future for future in futures if future.is_initialized])
        for future in initialized:
            self._pending.pop(future, None)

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
            return self._free_records >= _MAX_PENDING_RECORDS

    def report_pending(self) -> None:
        left = {future: topic for future, topic in self._pending.copy().items() if not future.muted}
        for future in left:
            future.muted = True
        for topic, records in Counter(left.values()).items():
            _report(topic, records, "perhaps not stored", "the program was stopped before the server had answered")

    def close(self) -> None:
        """Flushes, takes no more records, and checks a resumed input unless it was interrupted."""
        with awaiting(self._pending_futures(None)), self._lock:
            if self._callbacks.is_running():
                self._wait_to_close_in_callback()
            elif not is_sender_thread.get():
                self.drain()
            self.closed = True

        try:
            self.flush()
            if not self.interrupted:
                self._check_input_stored()
        finally:
            if self._skipper:
                self._skipper.cancel_exit_warning()

    def _wait_to_close_in_callback(self) -> None:
        """Leaves the client open if the wait would deadlock, because its records still need the connections."""
        was_closed, self.closed = self.closed, True
        try:
            self._callbacks.wait_for_all(self._pending_futures(None))
        except RuntimeError:
            self.closed = was_closed
            raise

    @contextmanager
    def ending(self, topic: str) -> Iterator[None]:
        """Waits for the records of a topic, and forgets the topic once the block has closed or deleted it."""
        if not is_sender_thread.get():
            self._wait(self._pending_futures(topic))
        with self._lock:
            before = [(queue, queue.position) for queue in self._queues.get(topic, {}).values()]
        yield
        self._topics.forget(topic)
        self._errors_for_close_topic.pop(topic, None)
        with self._lock:
            self._batch_sender.has_dropped_queues = (
                True  # also without a lane: the claim may list records of earlier runs
            )
            if self._skipper:
                self._skipper.forget_topic(topic)
            if all(future.ack_or_error for future in self._pending_futures(topic)):
                for queue, position in before:
                    # A lane that has stored more may have done so in a new topic, so its numbers have to go on.
                    if queue.position is position:
                        self._drop(queue)

    def _drop(self, queue: PartitionQueue) -> None:
        self._topics.forget(queue.topic)
        queues = self._queues.get(queue.topic, {})
        if queues.get(queue.partition) is queue:
            del queues[queue.partition]
            self._batch_sender.has_dropped_queues = True
        if not queues:
            self._queues.pop(queue.topic, None)

    def place(self, topic: str, partition: int) -> Place:
        if not self._name:
            raise ValueError('place() needs a named producer; create the client as Client(url, producer="NAME")')
        if self._skipper:
            raise ValueError("place() cannot be used with resume, which skips stored records itself; send them all")
        topic, partition = name_text(topic), partition_number(partition)
        if not isinstance(partition, Number):  # it would seem to have no records, and the import would be repeated
            raise invalid(f"the partition must be an integer, not {partition!r}")

        self._counts_records = True
        if not is_sender_thread.get():
            self._wait(self._pending_futures(None))  # or the program would send their lines again
            _exit.restore_sigterm_if_idle()
        queue = self._queues.get(topic, {}).get(partition)
        return (
            queue.position
            if queue and queue.producer_id
            else self._batch_sender.place(topic, partition, self._server.deadline())
        )

    def _send_queue(self, queue: PartitionQueue) -> None:
        """Stores the waiting records of a lane. Records that arrive during one batch go into the next.

        No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
        """
        while True:
            with queue.send_lock:
                if not (batch := self._next_batch(queue)):
                    return
                self._store(queue, batch)

            with self._lock:
                self._combiner.note_busy(len(self._busy))
                if queue.waiting and self._offer_to_combiner(queue):
                    return

    def _store(self, queue: PartitionQueue, batch: list[RecordFuture], failure: CombinedFailure | None = None) -> None:
        with _reporting_for(batch):
            if isinstance(queue, UnroutedRecords):
                return self._route(queue, batch)
            for part, results in self._batch_sender.store(queue, batch, partial(self._full_batch, queue), failure):
                if isinstance(results, Error) and not queue.producer_id:
                    part = part + self._take_overdue(queue, results)
                self._complete(queue, part, results)

    def _take_overdue(self, queue: PartitionQueue, error: Error) -> list[RecordFuture]:
        """Takes the waiting records whose time is up, after a request for their topic or a producer id was given up.

        They fail with its error, or each of their batches would wait for a timeout of its own.
        """
        is_outage = error.retryable and error.code not in NEEDS_NEW_ID
        if queue.failure or not is_outage:
            return []

        overdue, now = [], time.monotonic()
        with self._lock:
            while queue.waiting and queue.waiting[0].deadline < now:
                overdue.append(queue.waiting.popleft())
        return overdue

    def _send_combined(self) -> None:
        """Sends the batches of many lanes in one request. A lane whose batch fails goes on in its own thread."""
        batches, alone = self._combiner.collect(self._start_collector)
        for queue in alone:
            self._start_thread(partial(self._send_queue, queue))
        if not batches:
            return

        with _reporting_for([future for combined in batches for future in combined.batch]):
            results = self._combiner.post(batches)

        stored: list[RecordFuture] = []
        unfinished: deque[Callable[[], object]] = deque()
        with self._lock:
            self._combiner.note_busy(len(self._busy))
            for combined, result in zip(batches, results, strict=True):
                if isinstance(result, CombinedFailure):
                    self._start_thread(partial(self._store_alone, combined, result))
                    continue

                stored += combined.batch
                if initialized := self._set_results(
                    combined.batch, combined.queue.advance(len(combined.batch), result)
                ):
                    unfinished.append(partial(self._run_callbacks_and_release, combined, initialized))
                else:
                    self._release_queue(combined.queue)
        wake_tasks(stored)
        self._sender_threads.run_with_standby(unfinished)  # a slow callback of one partition must not stop the others

    def _store_alone(self, combined: CombinedBatch, failure: CombinedFailure) -> None:
        self._store(combined.queue, combined.batch, failure)
        self._release_queue(combined.queue)

    def _run_callbacks_and_release(self, combined: CombinedBatch, initialized: list[RecordFuture]) -> None:
        with _reporting_for(combined.batch):
            self._run_callbacks(combined.queue, initialized)
        self._release_queue(combined.queue)

    def _release_queue(self, queue: PartitionQueue) -> None:
        """Lets a lane go on after its batch from a combined request is settled."""
        with self._lock:
            queue.send_lock.release()
            if queue.waiting:
                self._schedule(queue)
            else:
                self._mark_idle(queue)

    def _next_batch(self, queue: PartitionQueue) -> list[RecordFuture]:
        with self._lock:
            batch = [queue.waiting.popleft() for _ in range(_batch_length(queue))]
            if batch:
                self._busy.add(queue)
            else:
                self._mark_idle(queue)
        return batch

    def _mark_idle(self, queue: PartitionQueue) -> None:
        self._busy.discard(queue)
        if self._unrouted.get(queue.topic) is queue:
            del self._unrouted[queue.topic]
        if queue.closed:
            self._drop(queue)
        self._changed.notify_all()  # for `drain`

    def _full_batch(self, queue: PartitionQueue) -> list[RecordFuture]:
        """Returns the next batch if no other record fits into it. Smaller ones would only cost more requests."""
        with self._lock:
            length = _batch_length(queue)
            return [queue.waiting.popleft() for _ in range(length)] if length < len(queue.waiting) else []

    def _route(self, unrouted: UnroutedRecords, batch: list[RecordFuture]) -> None:
        """Looks a topic up, and moves all its records to the lanes of their partitions."""
        try:
            if unrouted.failure:
                raise self._refusal_after(unrouted.failure)
            metadata = self._look_up(unrouted.topic, batch[-1].deadline)
            if self._skipper:
                self._skipper.load()
        except Exception as raised:
            error = detached_error(raised)
            error.outcome = "not-applied"
            return self._complete(unrouted, batch + self._take_overdue(unrouted, error), error)

        unsent: list[tuple[RecordFuture, Ack | Error]] = []
        with self._lock:
            for future in (*batch, *unrouted.waiting):
                if self._skipper and (result := self._skipper.accept(future.record, metadata)):
                    unsent.append((future, result))
                else:
                    self._enqueue(self._queue_for(future, metadata), future)
            unrouted.waiting.clear()
            unrouted.in_send.clear()
            # The intake ends before another record can join it. It stays busy, so `drain` waits for the rest.
            if self._unrouted.get(unrouted.topic) is unrouted:
                del self._unrouted[unrouted.topic]
            self._changed.notify_all()

        self._complete_unsent(unrouted, unsent)

    def _complete_unsent(self, unrouted: UnroutedRecords, unsent: list[tuple[RecordFuture, Ack | Error]]) -> None:
        """Settles the records that the resumer has skipped, and then those that it has refused."""
        if skipped := {future: result for future, result in unsent if isinstance(result, Ack)}:
            self._complete(unrouted, list(skipped), list(skipped.values()))
        if refused := {future: result for future, result in unsent if isinstance(result, Error)}:
            self._complete(unrouted, list(refused), next(iter(refused.values())))

    def _look_up(self, topic: str, deadline: float) -> TopicMetadata:
        """Asks about a few topics at a time, because httpx becomes very slow with hundreds of connections."""
        has_permit = self._lookups.acquire(timeout=max(0, min(_MAX_LOOKUP_DELAY, deadline - time.monotonic())))
        try:
            return self._topics.get(topic, deadline)
        except Error as error:
            # A failed lookup stops a named producer in all topics. One deleted stream must stop only its own lane.
            routes_keys = not self._name or self._skipper
            if routes_keys or not error._is_auto_create_paused:
                raise
            return DELETED_TOPIC
        finally:
            if has_permit:
                self._lookups.release()

    def _complete(self, queue: PartitionQueue, batch: list[RecordFuture], results: list[Ack] | Error) -> None:
        """Gives records their verdicts. It logs an error if nobody has asked: the program may never call `flush`."""
        if isinstance(results, Error) and not self._name:  # a named producer has stopped in this partition
            self._topics.note_failed_write(queue.topic, queue.partition, results)
        if self._skipper and isinstance(results, Error):
            results = self._skipper.explain(queue.topic, queue.partition, results)

        each: Sequence[Ack | Error] = [results] * len(batch) if isinstance(results, Error) else results
        with self._lock:
            unnoticed = self._note_failure(queue, batch, results) if isinstance(results, Error) else 0
            initialized = self._set_results(batch, each)
        wake_tasks(batch)
        if initialized:
            self._run_callbacks(queue, initialized)
        if unnoticed and isinstance(results, Error):
            with reporting("later"):  # also if the lane's work began with a batch that was muted
                _report_failure(queue.topic, unnoticed, results)

    def _set_results(self, batch: list[RecordFuture], results: Sequence[Ack | Error]) -> list[RecordFuture]:
        """Call it under the lock. Returns the records that need `_run_callbacks`, because the program uses their futures."""
        initialized = []
        self._free_bytes += sum([len(future.record.json) for future in batch])
        for future, result in zip(batch, results, strict=True):
            future.ack_or_error, future.record = result, NO_CONTENT
            if future.is_initialized:
                initialized.append(future)
            else:
                self._pending.pop(future, None)

        self._free_records += len(batch)
        self._changed.notify_all()
        return initialized

    def _run_callbacks(self, queue: PartitionQueue, initialized: list[RecordFuture]) -> None:
        """Call it without the lock, because it runs the program's callbacks."""
        with self._callbacks.running(queue):
            for future in initialized:
                set_future_result(future, future.ack_or_error)
                self._pending.pop(future, None)

    def _note_failure(self, queue: PartitionQueue, batch: list[RecordFuture], error: Error) -> int:
        """Keeps an error for `flush` and `close_topic`. Returns how many failures have to be logged."""
        if isinstance(queue, UnroutedRecords):
            for future in queue.in_send.intersection(batch):
                future.awaited = future.raised_by_send = True
                queue.in_send.remove(future)
        if error.code in ("topic-closed", "unknown-topic"):  # then there is nothing to keep open
            self._errors_for_close_topic.pop(queue.topic, None)
        else:
            self._errors_for_close_topic.setdefault(queue.topic, copy.copy(error))  # the copy never gets a traceback
        raised_by_send = all(future.raised_by_send for future in batch)
        if not raised_by_send:
            self._errors_for_flush.setdefault(queue.topic, error)
        if isinstance(queue, UnroutedRecords) and self._name and (self._counts_records or not raised_by_send):
            queue.failure = queue.failure or error  # later records must not get their sequence
            self.stop(queue.failure)
        elif self._skipper:
            self.stop(error)
        elif queue.failure and queue.failure.code != "topic-closed":  # that is the normal end of a stream
            self._warn_of_stop(
                f"to partition {queue.partition} of {queue.topic}, and perhaps to others,", queue.failure
            )
        return sum(not (future.awaited or future.muted) for future in batch)


def _as_sender_thread(work: Callable[[], None]) -> None:
    before = is_sender_thread.set(True)  # the thread may be one of the program's
    try:
        work()
    finally:
        is_sender_thread.reset(before)


def _reporting_for(batch: list[RecordFuture]) -> AbstractContextManager[None]:
    return reporting("never" if all(future.muted for future in batch) else "later")


def _batch_length(queue: PartitionQueue) -> int:
    """Returns how many of the waiting records go into the next batch."""
    length, size = 0, 0
    for future in islice(queue.waiting, _MAX_BATCH):
        size += len(future.record.json)
        if length and size > queue.max_bytes:
            break
        length += 1
    return length


def _report_failure(topic: str, records: int, error: Error) -> None:
    _report(topic, records, "not stored" if error.outcome == "not-applied" else "perhaps not stored", error)


def _report(topic: str, records: int, status: str, reason: object) -> None:
    report(logging.ERROR, "%s: %d %s %s: %s", topic, records, "record" if records == 1 else "records", status, reason)
