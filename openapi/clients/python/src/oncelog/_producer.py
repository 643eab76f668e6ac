"""The producer: numbered batches, sent in the background."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from ._exit import drain_at_exit, is_too_late
from ._record import Ack, Outgoing
from ._server import Error, Server, blames_content, logger, path
from ._threads import Pool
from ._topics import Topics

_MAX_UNSETTLED = 10_000  # records without an outcome, before send waits
_MAX_BATCH, _MAX_BATCH_BYTES = 1_000, 256 << 10
_MAX_PARTITIONS = 1_024


class _Thread(threading.local):
    is_worker = False  # it stores batches and runs their callbacks, so it must not wait for records


_thread = _Thread()


class Place(NamedTuple):
    """The position of a named producer in a partition."""

    next_seq: int = 0  #: the number of records that it has stored there, in all runs of the program
    last_offset: int | None = None  #: the offset of the last of them


class Outcome(Future[Ack]):
    """The future of a record. It knows whether its error would reach anybody."""

    awaited = False

    def result(self, timeout: float | None = None) -> Ack:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        with _awaiting([self]):
            return super().exception(timeout)


@contextmanager
def _awaiting(outcomes: list[Outcome]) -> Iterator[None]:
    """Marks records as awaited, unless the block's wait ends early, as by a timeout or Ctrl-C."""
    try:
        for outcome in outcomes:
            outcome.awaited = True
        yield
    except BaseException:
        for outcome in outcomes:
            outcome.awaited = False
        raise


class _Sent(NamedTuple):
    record: bytes
    outcome: Outcome
    deadline: float


@dataclass(eq=False)
class _Lane:
    """The records that are waiting for one partition."""

    topic: str
    partition: int
    max_bytes: int  # of a batch
    waiting: deque[_Sent] = field(default_factory=deque)
    turn: threading.Lock = field(default_factory=threading.Lock)  # of a worker: after Ctrl-C there may be two
    producer: dict[str, Any] | None = None
    place: Place = Place()  # of the producer
    failure: Error | None = None  # a named producer stores nothing more here after it
    closed: bool = False  # its topic has refused the last batch for that reason


class Producer:
    """Numbers the records of one process, and sends them until their outcome is known."""

    def __init__(self, server: Server, topics: Topics, name: str | None) -> None:
        self._server, self._topics, self._name = server, topics, name
        self._producer: dict[str, Any] | None = None
        self._counted = False  # the program has called `place`, so no record may be missing
        self._failure: Exception | None = None  # no more records are taken after it
        self._claiming = threading.Lock()
        self._turn = count()
        self._lanes: dict[str, dict[int, _Lane]] = {}  # by topic and partition
        self._busy: set[_Lane] = set()
        self._dropped = False  # a lane has gone, so the places from the claim may be out of date
        self._lock = threading.RLock()  # of the lanes and the room
        self._more_room = threading.Condition(self._lock)  # not for `with`: Ctrl-C could leave it locked
        self._room = _MAX_UNSETTLED
        self._draining: list[int] = []  # the threads that are in `drain`
        self._closed = False
        self._unsettled: dict[Outcome, str] = {}  # with their topics; includes those that failed since the last flush
        self._workers = Pool("oncelog", _MAX_PARTITIONS)  # one for each busy lane
        drain_at_exit(self)

    def send(self, encode: Callable[[], Outgoing]) -> Outcome:
        """Queues the record that `encode` returns. If that fails, a counted producer stops, as after a refusal."""
        if self._failure:
            raise _stopped(self._failure)
        try:
            record = encode()
            topic, about = record.topic, self._topics.get(record.topic)
            if self._name:
                partition = record.partition or 0  # or `place` could not count the records
            else:
                partition = record.route(about.partitions, lambda: next(self._turn))
        except Exception as error:
            self._failure = error if self._counted else None  # later records must not get its sequence
            raise
        sent = _Sent(record.json, Outcome(), self._server.deadline())
        sent.outcome.set_running_or_notify_cancel()  # it cannot be cancelled
        with self._lock:
            self._more_room.wait_for(self._may_send)
            if self._closed:
                raise RuntimeError("the client is closed, so this record would not be stored")
            max_bytes = min(_MAX_BATCH_BYTES, about.max_batch_bytes)
            lane = self._lanes.setdefault(topic, {}).setdefault(partition, _Lane(topic, partition, max_bytes))
            if lane not in self._busy:
                self._workers.submit(partial(self._work, lane))
                self._busy.add(lane)
            lane.waiting.append(sent)
            self._unsettled[sent.outcome] = topic
            self._room -= 1  # last: after Ctrl-C there may be too much room, but never too little
        self._workers.stand_in()
        if is_too_late() and not _thread.is_worker:
            self.drain()
        return sent.outcome

    def _may_send(self) -> bool:
        """A callback must not wait, because it keeps its own batch from making room. Nor may a signal's handler."""
        return (self._room > 0 and not self._draining) or _thread.is_worker or threading.get_ident() in self._draining

    def flush(self, topic: str | None = None) -> None:
        """Waits until the records sent so far, or those of one topic, are on disk. Raises the first new error."""
        outcomes = self._outcomes(topic)
        with _awaiting(outcomes):
            wait(outcomes)
        for outcome in outcomes:
            self.forget(outcome)
        for outcome in outcomes:
            Future.result(outcome)  # which is faster, now that all are marked

    def _outcomes(self, topic: str | None) -> list[Outcome]:
        return [outcome for outcome, its_topic in self._unsettled.copy().items() if topic in (None, its_topic)]

    def forget(self, outcome: Outcome) -> None:
        """Keeps `flush` from raising the error of a record."""
        self._unsettled.pop(outcome, None)

    def drain(self) -> None:
        """Waits for all records, also those that their callbacks send. Other threads' new records wait meanwhile."""
        with self._lock:
            self._draining.append(threading.get_ident())
            try:
                self._more_room.wait_for(lambda: not self._busy)
            finally:
                self._draining.remove(threading.get_ident())
                self._more_room.notify_all()

    def close(self) -> None:
        """Flushes, and takes no more records."""
        with _awaiting(self._outcomes(None)), self._lock:
            if not _thread.is_worker:
                self.drain()
            self._closed = True
        self.flush()

    @contextmanager
    def ending(self, topic: str) -> Iterator[None]:
        """Waits for the records of a topic, and forgets the topic once the block has closed or deleted it."""
        if not _thread.is_worker:
            wait(self._outcomes(topic))
        with self._lock:
            before = [(lane, lane.place) for lane in self._lanes.get(topic, {}).values()]
        yield
        self._topics.forget(topic)
        with self._lock:
            if all(outcome.done() for outcome in self._outcomes(topic)):
                for lane, place in before:
                    # A lane that has stored more may have done so in a new topic, so its numbers have to go on.
                    if lane.place is place:
                        self._drop(lane)

    def _drop(self, lane: _Lane) -> None:
        self._topics.forget(lane.topic)
        lanes = self._lanes.get(lane.topic, {})
        if lanes.get(lane.partition) is lane:
            del lanes[lane.partition]
            self._dropped = True
        if not lanes:
            self._lanes.pop(lane.topic, None)

    def place(self, topic: str, partition: int) -> Place:
        if not self._name:
            raise ValueError('place() needs a named producer; create the client as Client(url, producer="NAME")')
        self._counted = True
        if not _thread.is_worker:
            wait(list(self._unsettled))  # or the program would send their lines again
        lane = self._lanes.get(topic, {}).get(partition)
        return lane.place if lane and lane.producer else self._place(topic, partition)

    def _place(self, topic: str, partition: int) -> Place:
        producer = self._claim()
        if self._dropped:
            producer = self._server.call("GET", path("producers", str(self._name)), "pid", self._server.deadline())
        for state in producer["partitions"]:
            if (state["topic"], state["partition"]) == (topic, partition):
                return Place(state["nextSeq"], state["lastOffset"])
        return Place()

    def _claim(self) -> dict[str, Any]:
        """Returns the producer id and its epoch."""
        with self._claiming:
            producer = self._producer  # another worker may remove it meanwhile
            if not producer:
                method, url = ("PUT", path("producers", self._name)) if self._name else ("POST", "/producers")
                producer = self._producer = self._server.call(method, url, "pid", self._server.deadline())
            return producer

    def _work(self, lane: _Lane) -> None:
        """Stores the waiting records of a lane. Records that arrive during one batch go into the next.

        No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
        """
        was_worker, _thread.is_worker = _thread.is_worker, True  # the thread may be one of the program's
        try:
            with lane.turn:
                while batch := self._next_batch(lane):
                    self._store(lane, batch)
        finally:
            _thread.is_worker = was_worker

    def _next_batch(self, lane: _Lane) -> list[_Sent]:
        batch, size = list[_Sent](), 0
        with self._lock:
            while lane.waiting and len(batch) < _MAX_BATCH:
                size += len(lane.waiting[0].record)
                if batch and size > lane.max_bytes:
                    break
                batch.append(lane.waiting.popleft())
            if batch:
                self._busy.add(lane)
            else:
                self._busy.discard(lane)
                if lane.closed:
                    self._drop(lane)
                self._more_room.notify_all()  # for `drain`
        return batch

    def _store(self, lane: _Lane, batch: list[_Sent], renumbered: bool = False) -> None:
        """Sends a batch until its outcome is known. Only then can the next batch be numbered."""
        try:
            answer = self._append(lane, batch)
        except Exception as raised:
            error = raised if isinstance(raised, Error) else Error("internal", repr(raised), "unknown")
            refused, lane.closed = error.outcome == "not-applied", error.code == "topic-closed"
            lost = error.code in ("out-of-order-sequence", "unknown-producer-id", "producer-expired")
            if refused and lost and not self._name and not renumbered:
                self._renumber(lane)
                return self._store(lane, batch, renumbered=True)
            bad_record = refused and blames_content(error)
            if bad_record and len(batch) > 1:  # store the others without it
                half = len(batch) // 2
                self._store(lane, batch[:half])
                return self._store(lane, batch[half:])
            if self._name:
                lane.failure = lane.failure or error  # later records must not get its sequence
            elif not bad_record and not lane.closed:
                self._renumber(lane)
            _fail(lane, batch, error)
        else:
            first, lane.closed = answer["baseOffset"], False
            offsets = [None if first is None else first + i for i in range(len(batch))]
            lane.place = Place(lane.place.next_seq + len(batch), offsets[-1])
            for sent, offset in zip(batch, offsets, strict=True):
                self._unsettled.pop(sent.outcome, None)
                with suppress(BaseException):
                    sent.outcome.set_result(Ack(lane.partition, offset, answer["duplicate"]))
        with self._lock:
            self._room += len(batch)
            self._more_room.notify_all()

    def _append(self, lane: _Lane, batch: list[_Sent]) -> Any:
        if lane.failure:
            raise _stopped(lane.failure)
        if not lane.producer:
            if self._topics.get(lane.topic).closed:  # the server could take the numbers of a new lane for a retry
                raise Error("topic-closed", f"the topic {lane.topic} is closed", "not-applied", status=409)
            lane.producer = self._claim()
            lane.place = self._place(lane.topic, lane.partition) if self._name else Place()
        number = (lane.producer["pid"], lane.producer["epoch"], lane.place.next_seq)
        body = b'{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[%b]}' % (*number, b",".join(s.record for s in batch))
        url = path("topics", lane.topic, "partitions", lane.partition, "batches")
        return self._server.post(url, "nextSeq", body, batch[-1].deadline)

    def _renumber(self, lane: _Lane) -> None:
        """Starts again at 0 with a new producer id, so that requests still on their way cannot interfere."""
        if self._producer is lane.producer:
            self._producer = None
        lane.producer = None


def _fail(lane: _Lane, batch: list[_Sent], error: Error) -> None:
    """Gives records their error, and logs it if nobody has asked: the program may never call `flush`."""
    for sent in batch:
        with suppress(BaseException):  # of a callback, such as SystemExit: the next records need this thread
            sent.outcome.set_exception(error)
    if unnoticed := sum(not sent.outcome.awaited for sent in batch):
        log_failure(lane.topic, unnoticed, error)


def log_failure(topic: str, records: int, error: Error) -> None:
    fate = "not stored" if error.outcome == "not-applied" else "perhaps not stored"
    logger.error("%s: %d %s %s: %s", topic, records, "record" if records == 1 else "records", fate, error)


def _stopped(failure: Exception) -> Error:
    return Error("stopped", f"this record was not sent, because an earlier record has failed: {failure}", "not-applied")
