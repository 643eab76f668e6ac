"""Write to and read from oncelog, a log that never stores a record twice, even after retries.

    with Client("http://127.0.0.1:8080") as log:
        log.send("orders", {"order": 17}, key="anna")

A value is bytes, a str, or anything that can be JSON. When you read it, it has the same type.
"""

from __future__ import annotations

import os
import threading
import time
from collections import deque
from collections.abc import Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import count
from typing import Any, NamedTuple
from urllib.parse import quote

from ._record import Record, decode, encode, partition_of
from ._server import Error, Server

__all__ = ["Ack", "Client", "Error", "Place", "Record"]

_MAX_UNSETTLED = 10_000  # records without an outcome, before send waits
_MAX_BATCH, _MAX_BATCH_BYTES = 1_000, 256 << 10
_MAX_PARTITIONS = 1_024
_thread = threading.local()
_starting = threading.Lock()


class Ack(NamedTuple):
    """Where a record is stored."""

    partition: int
    offset: int | None  #: None for a duplicate that is so old that the server no longer knows its offset
    duplicate: bool  #: an earlier attempt had already stored it


class Place(NamedTuple):
    """The position of a named producer in a partition."""

    next_seq: int = 0  #: the number of records that it has stored there, in all runs of the program
    last_offset: int | None = None  #: the offset of the last of them


class _Sent(NamedTuple):
    record: bytes
    outcome: Future[Ack]
    deadline: float


@dataclass(eq=False)
class _Lane:
    """The records that are waiting for one partition."""

    topic: str
    partition: int
    max_bytes: int  # of a batch
    waiting: deque[_Sent] = field(default_factory=deque)
    busy: bool = False
    turn: threading.Lock = field(default_factory=threading.Lock)  # of a worker: after Ctrl-C there may be two
    producer: dict[str, Any] | None = None
    place: Place = Place()  # of the producer
    failure: Error | None = None  # a named producer stores nothing more here after it


class Client:
    """Sends and reads records. It is thread-safe: use one client for the whole program. A forked process can use it too.

    If you set `producer` to a name that no other running program uses, `place` tells you what earlier
    runs have stored. Requests are retried for up to `give_up_after` seconds. All other options, such as
    `verify` or `proxy`, are passed to httpx.Client.
    """

    def __init__(
        self,
        url: str,
        *,
        token: str | None = None,
        producer: str | None = None,
        give_up_after: float = 120,
        **options: Any,
    ) -> None:
        self._connect = partial(Server, url, token, options)
        self._name = producer
        self._give_up_after = give_up_after
        self._start()

    def _start(self) -> None:
        """Begins without records, threads or connections, and with a producer id of its own."""
        self._server = self._connect()
        self._producer: dict[str, Any] | None = None
        self._counted = False  # the program has called `place`, so no record may be missing
        self._failure: Exception | None = None  # no more records are taken after it
        self._claiming = threading.Lock()
        self._topics: dict[str, dict[str, Any]] = {}
        self._turn = count()
        self._lanes: dict[tuple[str, int], _Lane] = {}
        self._lock = threading.RLock()  # of the lanes and the room
        self._more_room = threading.Condition(self._lock)  # not for `with`: Ctrl-C could leave it locked
        self._room = _MAX_UNSETTLED
        self._unsettled: dict[Future[Ack], None] = {}  # includes those that failed since the last flush
        self._workers = ThreadPoolExecutor(_MAX_PARTITIONS, "oncelog")  # one for each busy lane
        self._process = os.getpid()

    def _check_process(self) -> None:
        """Starts again in a forked process.

        Otherwise it would number its records like its parent, and the server would take them for retries.
        os.register_at_fork is not enough, because servers such as uWSGI do not call its functions.
        """
        if self._process != os.getpid():
            with _starting:
                if self._process != os.getpid():
                    self._start()

    def send(
        self,
        topic: str,
        value: Any,
        *,
        key: str | bytes | None = None,
        partition: int | None = None,
        headers: Mapping[str, str] | None = None,
        timestamp: datetime | None = None,
    ) -> Future[Ack]:
        """Sends a record in the background. To wait until it is on disk, call `result()` on the returned future.

        Records with the same key go to the same partition. Those without a key go to each partition in turn. If the
        producer has a name, all go to partition 0. The records of each partition are stored in the order of the calls.
        """
        self._check_process()
        if self._failure:
            raise _stopped(self._failure)
        try:
            record = encode(value, key, headers, timestamp)
            about = self._topic(topic)
            partitions = about["partitions"]
            if partition is None:
                if self._name:
                    partition = 0  # or `place` could not count the records
                elif key is None:
                    partition = next(self._turn) % partitions
                else:
                    partition = partition_of(key, partitions)
        except Exception as error:
            self._failure = error if self._counted else None  # later records must not get its sequence
            raise
        sent = _Sent(record, Future(), self._deadline())
        sent.outcome.set_running_or_notify_cancel()  # it cannot be cancelled
        with self._lock:
            # A callback of an earlier record must not wait, because it keeps its own batch from making room.
            self._more_room.wait_for(lambda: self._room > 0 or getattr(_thread, "is_worker", False))
            max_bytes = min(_MAX_BATCH_BYTES, about["maxBatchBytes"])
            lane = self._lanes.setdefault((topic, partition), _Lane(topic, partition, max_bytes))
            if not lane.busy:
                self._workers.submit(self._work, lane)
                lane.busy = True
            lane.waiting.append(sent)
            self._unsettled[sent.outcome] = None
            self._room -= 1  # last: after Ctrl-C there may be too much room, but never too little
        return sent.outcome

    def flush(self) -> None:
        """Waits until all records sent so far are on disk. Raises the first error since the last flush."""
        self._check_process()
        outcomes = list(self._unsettled)
        wait(outcomes)
        for outcome in outcomes:
            self._unsettled.pop(outcome, None)
        for outcome in outcomes:
            outcome.result()

    def close(self) -> None:
        """Flushes and closes the client."""
        self._check_process()
        try:
            with self._lock:  # callbacks may still be sending
                self._more_room.wait_for(lambda: self._room >= _MAX_UNSETTLED or getattr(_thread, "is_worker", False))
            self.flush()
        finally:
            self._workers.shutdown()
            self._server.http.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, raised: object, *_: object) -> None:
        try:
            self.close()
        except Error:
            if not raised:
                raise

    def read(
        self, topic: str, partition: int | None = None, offset: int | str = "earliest", *, follow: bool = False
    ) -> Iterator[Record]:
        """Reads a partition up to its end, or for ever if `follow` is set.

        `partition` is optional if the topic has only one. `offset` is where to start: a number, "earliest",
        "latest", or -N for the last N records. Raises `Error` with the code "position-lost" if the topic is created
        again in the meantime, or a restore undoes records that were read.
        """
        self._check_process()
        if partition is None:
            partition = self._topic(topic)["partitions"] - 1
            if partition > 0:
                raise ValueError(f"{topic} has {partition + 1} partitions; say which one to read, 0 to {partition}")
        start = {"offset": offset}
        wait = 0  # at first, or "latest" would mean another place if the answer is lost after a long wait
        while True:
            self._check_process()
            query = {**start, "limit": 1000, "waitMs": wait}
            deadline = float("inf") if follow else self._deadline()
            page = self._server.call("GET", _path(topic, partition, "records"), "records", deadline, params=query)
            for record in page["records"]:
                yield decode(partition, record)
            start = {"cursor": page["cursor"]} if "cursor" in page else {"offset": page["nextOffset"]}
            if not follow and page["nextOffset"] >= page["highWatermark"]:
                return
            wait = 20_000 if follow else 0
            if not page["records"]:
                time.sleep(0.1)  # a server that is shutting down answers at once

    def place(self, topic: str, partition: int = 0) -> Place:
        """Returns the position of the named producer in a partition, after all records sent so far.

        The client claims the name with the first call or the first record. Earlier clients with that name can no
        longer write.
        """
        if not self._name:
            raise ValueError('only a named producer has a place: Client(url, producer="…")')
        self._check_process()
        self._counted = True
        if not getattr(_thread, "is_worker", False):
            wait(list(self._unsettled))  # or the program would send their lines again
        lane = self._lanes.get((topic, partition))
        return lane.place if lane and lane.producer else self._place(topic, partition)

    def _place(self, topic: str, partition: int) -> Place:
        for state in self._claim()["partitions"]:
            if (state["topic"], state["partition"]) == (topic, partition):
                return Place(state["nextSeq"], state["lastOffset"])
        return Place()

    def _deadline(self) -> float:
        return time.monotonic() + self._give_up_after

    def _topic(self, topic: str) -> dict[str, Any]:
        """Describes a topic. The server is asked only once."""
        if topic not in self._topics:
            path = f"/topics/{quote(topic, '')}"
            self._topics[topic] = self._server.call("GET", path, "partitions", self._deadline())
        return self._topics[topic]

    def _claim(self) -> dict[str, Any]:
        """Returns the producer id and its epoch."""
        with self._claiming:
            producer = self._producer  # another worker may remove it meanwhile
            if not producer:
                method, path = ("PUT", f"/producers/{quote(self._name, '')}") if self._name else ("POST", "/producers")
                producer = self._producer = self._server.call(method, path, "pid", self._deadline())
            return producer

    def _work(self, lane: _Lane) -> None:
        """Stores the waiting records of a lane. Records that arrive during one batch go into the next.

        No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
        """
        _thread.is_worker = True
        with lane.turn:
            while True:
                batch, size = list[_Sent](), 0
                with self._lock:
                    while lane.waiting and len(batch) < _MAX_BATCH:
                        size += len(lane.waiting[0].record)
                        if batch and size > lane.max_bytes:
                            break
                        batch.append(lane.waiting.popleft())
                    lane.busy = bool(batch)
                if not batch:
                    return
                self._store(lane, batch)

    def _store(self, lane: _Lane, batch: list[_Sent], renumbered: bool = False) -> None:
        """Sends a batch until its outcome is known. Only then can the next batch be numbered."""
        try:
            answer = self._append(lane, batch)
        except Exception as raised:
            error = raised if isinstance(raised, Error) else Error("internal", repr(raised), "unknown")
            refused = error.outcome == "not-applied"
            lost = error.code in ("out-of-order-sequence", "unknown-producer-id", "producer-expired")
            if refused and lost and not self._name and not renumbered:
                self._renumber(lane)
                return self._store(lane, batch, renumbered=True)
            bad_record = refused and error.problem.get("status") in (400, 413, 422)
            if bad_record and len(batch) > 1:  # store the others without it
                half = len(batch) // 2
                self._store(lane, batch[:half])
                return self._store(lane, batch[half:])
            if self._name:
                lane.failure = lane.failure or error  # later records must not get its sequence
            elif not bad_record:
                self._renumber(lane)
            for sent in batch:
                with suppress(BaseException):  # of a callback, such as SystemExit: the next records need this thread
                    sent.outcome.set_exception(error)
        else:
            first = answer["baseOffset"]
            offsets = [None if first is None else first + i for i in range(len(batch))]
            lane.place = Place(lane.place.next_seq + len(batch), offsets[-1])
            for sent, offset in zip(batch, offsets):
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
            lane.producer = self._claim()
            lane.place = self._place(lane.topic, lane.partition) if self._name else Place()
        number = (lane.producer["pid"], lane.producer["epoch"], lane.place.next_seq)
        body = b'{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[%b]}' % (*number, b",".join(s.record for s in batch))
        path = _path(lane.topic, lane.partition, "batches")
        json = {"Content-Type": "application/json"}
        return self._server.call("POST", path, "nextSeq", batch[-1].deadline, content=body, headers=json)

    def _renumber(self, lane: _Lane) -> None:
        """Starts again at 0 with a new producer id, so that requests still on their way cannot interfere."""
        if self._producer is lane.producer:
            self._producer = None
        lane.producer = None


def _stopped(failure: Exception) -> Error:
    return Error("stopped", f"an earlier record has failed: {failure}", "not-applied")


def _path(topic: str, partition: int, what: str) -> str:
    return f"/topics/{quote(topic, '')}/partitions/{partition}/{what}"
