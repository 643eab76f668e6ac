"""Numbers the batches of each partition, and sends each until its outcome is known.

Up to five batches of a partition are in flight. The server stores a batch only after its predecessor, and recognises
it by its numbers when it comes again. The rules here are:

- Only the oldest batch is retried. The others get one attempt ahead of time, and the rest once they are the oldest.
- A batch that has been sent gets new numbers only if it is certain that it can never be stored under the old ones.
- After a failure the partition goes on under a higher epoch, so the server refuses requests that arrive late.
"""

from __future__ import annotations

import copy
import logging
import math
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from .._batches import Place
from .._fence import Fence, report_refused_claim
from .._record import Ack
from .._request_lock import RequestLock
from .._runtime.logs import report
from .._runtime.thread_vars import on_behalf_of_this_thread
from .._runtime.threads import Pool
from .._server import GAP, Error, Server, Stopped, backoff, blames_content, path
from .._topics import Topics
from .future import Outcome
from .losses import count_kept_records, report_loss

_PAUSE_AFTER_REFUSED_CLAIM = 60.0  # seconds

_USED_BY_A_COPY = ("sequence-reused", "sequence-overlap")
# The server has forgotten the producer's numbers, or a copy of this program has used them.
NEEDS_NEW_ID = (GAP, "unknown-producer-id", "producer-expired", "producer-fenced", *_USED_BY_A_COPY)
# A server that has lost its disk would otherwise count from 0 again, and give our id to another program.
RANDOM_ID = {"Prefer": "random-id"}
_MAX_IN_FLIGHT = 5  # batches of a partition; the server remembers the offsets of that many
_MAX_AHEAD = 256  # requests that are sent ahead of time, in all partitions together
_MAX_EPOCHS = 1_000  # of one id; Kafka has room for few
_MAX_IDLE = 300.0  # seconds
_MAX_CLOCK_JUMP = 1.0  # seconds


class Identity:
    """A producer id with its epoch."""

    def __init__(self, answer: dict[str, Any]) -> None:
        self.answer = answer
        self.loss_reported = threading.Lock()  # never released, so that only one lane reports lost records
        self._used, self._suspect = (time.time(), time.monotonic()), False

    def retire(self) -> None:
        """Notes that a copy uses this id. In any other lane that kept it, an equal record could pass for a retry."""
        self._suspect = True

    def may_be_shared(self) -> bool:
        """Tells whether the program may have been restored from a snapshot since the last call.

        All copies of a snapshot would number their batches alike, and the server would take equal records for retries.
        Only the clocks show a restore: the time of day jumps, or both have moved far. The answer "duplicate" proves
        nothing, because a proxy that repeats a request gets it too.
        """
        before, self._used = self._used, (time.time(), time.monotonic())
        by_day, idle = self._used[0] - before[0], self._used[1] - before[1]
        if idle > _MAX_IDLE or abs(by_day - idle) > _MAX_CLOCK_JUMP:
            self._suspect = True
        return self._suspect


@dataclass(eq=False)
class Lane:
    """The records that are waiting for one partition."""

    topic: str
    partition: int
    max_bytes: int  # of a batch
    in_kafka: bool = False  # the server is a gateway
    waiting: deque[Outcome] = field(default_factory=deque)
    # Of a worker: after Ctrl-C there may be two. The lambda finds the Lock that gevent has put there meanwhile.
    turn: threading.Lock = field(default_factory=lambda: threading.Lock())
    producer: Identity | None = None
    epoch: int = 0  # of the producer in this partition
    place: Place = Place()  # of the producer
    failure: Error | None = None  # a named producer stores nothing more here after it
    closed: bool = False  # its topic has refused the last batch for that reason
    last_batch_failed: bool = False
    id_request_failed: bool = False  # and the lane has had no id since then

    def advance(self, records: int, answer: dict[str, Any]) -> list[Ack]:
        """Moves past a batch that the server has acknowledged. Returns the acknowledgement of each record."""
        self.closed = self.last_batch_failed = self.id_request_failed = False
        first, duplicate = answer["baseOffset"], answer["duplicate"]
        offsets = [None] * records if first is None else range(first, first + records)
        self.place = Place(self.place.next_seq + records, offsets[-1])
        return [Ack(self.partition, offset, duplicate) for offset in offsets]


class CombinedFailure(NamedTuple):
    """What the failure of a request with the batches of many lanes means for one of them."""

    error: Error  # with the outcome of this batch
    ends_attempt: bool  # otherwise the error may be about another batch, and this one is sent alone at once


@dataclass(eq=False)
class _Flight:
    """A batch without an outcome. Its numbers follow from the lane's place and the flights before it."""

    batch: list[Outcome]
    ahead: Future[Any] | None = None  # the attempt that was made in another thread
    overtook: bool = False  # that attempt has arrived before its predecessor, and was refused
    renumberings: int = 0  # how often it has been refused, and sent again under another producer id
    is_half: bool = False  # of a batch that was refused
    earlier: Error | None = None  # of a combined request, if that does not count as an attempt

    @staticmethod
    def after(failure: CombinedFailure, batch: list[Outcome]) -> _Flight:
        if not failure.ends_attempt:
            return _Flight(batch, earlier=failure.error)

        attempt: Future[Any] = Future()
        attempt.set_exception(failure.error)
        return _Flight(batch, ahead=attempt)

    def size(self) -> int:
        return sum([len(outcome.record.json) for outcome in self.batch])

    def was_sent(self) -> bool:
        return bool(self.ahead or self.earlier) or self.is_half

    def has_failed(self) -> bool:
        return bool(self.ahead and self.ahead.done() and self.ahead.exception())


Verdicts = Iterator[tuple[list[Outcome], list[Ack] | Error]]  #: what has become of each batch, in order


class Batches:
    """Holds the producer id of a process."""

    def __init__(self, server: Server, topics: Topics, name: str | None) -> None:
        self._server, self._topics, self._name = server, topics, name
        self._producer: Identity | None = None
        self._claiming = RequestLock()
        self._claim_attempt: Future[Identity] | None = None  # the latest one that was made for transactions
        self._claims_paused_until = 0.0
        self._refusal_reported = threading.Lock()  # never released, so that only one thread warns
        self._requests = Pool("oncelog-batch", _MAX_AHEAD)
        self.dropped = False  # a lane or a topic has gone, so the places from the claim may be out of date

    def store(
        self, lane: Lane, batch: list[Outcome], next_full: Callable[[], list[Outcome]], failure: CombinedFailure | None
    ) -> Verdicts:
        """Sends a batch, and the full ones that `next_full` returns meanwhile, until none is in flight.

        `failure` is given if the batch has already been sent in a combined request.
        """
        flights = deque([_Flight.after(failure, batch) if failure else _Flight(batch)])
        while flights:
            try:
                if self._take_identity(lane, flights):
                    self._send_ahead(lane, flights, next_full)
                # No batch can be stored without the oldest, so that one is tried for as long as the newest may wait.
                deadline = flights[-1].batch[-1].deadline
                attempt = partial(self._attempt, lane, flights[0])
                answer = self._server.retry(attempt, deadline, upload=True, earlier=flights[0].earlier)
            except Exception as raised:
                error = as_verdict(raised)
            else:
                batch = flights.popleft().batch
                yield batch, lane.advance(len(batch), answer)
                continue
            yield from self._after_failure(lane, flights, error)

    def prepare_to_combine(self, lane: Lane) -> bool:
        """Numbers a lane for a combined request. Returns False if that takes a request, or a refusal is likely."""
        if lane.failure or lane.last_batch_failed:
            return False
        if lane.producer:
            return not self._is_spent(lane.producer)

        shape, producer = self._topics.known(lane.topic), self._producer
        if not shape or shape.closed or not shape.exists:  # a combined request creates no topic
            return False
        if not producer or self._is_spent(producer) or (self._name and self.dropped):
            return False

        lane.producer, lane.epoch = producer, producer.answer["epoch"]
        lane.place = _place_in(producer.answer, lane.topic, lane.partition) if self._name else Place()
        return True

    def _take_identity(self, lane: Lane, flights: deque[_Flight]) -> bool:
        """Gives the lane a producer id if it needs one. Returns False if its flights have to end under the old one."""
        if lane.failure:
            raise stopped(lane.failure)
        if lane.producer and not self._is_spent(lane.producer):
            return True
        if any(map(_Flight.was_sent, flights)):
            return False

        deadline = self._deadline_for_id(lane, flights[-1].batch[-1])
        lane.producer, lane.id_request_failed = None, True  # until it has succeeded
        if self._topics.get(lane.topic, deadline).closed:  # the server could take the numbers of a new lane for a retry
            raise Error("topic-closed", f"the topic {lane.topic} is closed", "not-applied", status=409)
        lane.producer = self._claim(deadline)
        lane.epoch = lane.producer.answer["epoch"]
        lane.place = self.place(lane.topic, lane.partition, deadline) if self._name else Place()
        lane.id_request_failed = False
        return True

    def _deadline_for_id(self, lane: Lane, newest: Outcome) -> float:
        """Records can use up their time without an outage, behind other batches or while the program is paused.

        The request then gets a new deadline, or one lost response would fail them all. That happens once in an outage.
        """
        may_have_waited = lane.place.next_seq > 0 or newest.deadline < time.monotonic()
        return self._server.deadline() if may_have_waited and not lane.id_request_failed else newest.deadline

    def _send_ahead(self, lane: Lane, flights: deque[_Flight], next_full: Callable[[], list[Outcome]]) -> None:
        while self._may_add_flight(flights) and (batch := next_full()):
            flights.append(_Flight(batch))
            sequence = lane.place.next_seq
            for flight in flights:
                if not flight.ahead:
                    request = self._request(lane, sequence, flight.batch)
                    flight.ahead = self._requests.run(on_behalf_of_this_thread(request))
                sequence += len(flight.batch)

    def _may_add_flight(self, flights: deque[_Flight]) -> bool:
        """If a flight has to be sent again, the server would refuse all that follow it. A thin line gains nothing."""
        if len(flights) >= _MAX_IN_FLIGHT or any(map(_Flight.has_failed, flights)):
            return False
        return self._server.uplink.can_spare(flights[-1].size())

    def _attempt(self, lane: Lane, oldest: _Flight) -> Any:
        ahead, oldest.ahead = oldest.ahead, None
        try:
            return ahead.result() if ahead else self._request(lane, lane.place.next_seq, oldest.batch)()
        except Error as error:
            if ahead and (error.code, error.outcome) == (GAP, "not-applied"):
                oldest.overtook = True
                return self._attempt(lane, oldest)
            if _was_stored_before_expiry(error, lane.epoch, lane.place.next_seq + len(oldest.batch) - 1):
                return {"baseOffset": None, "duplicate": True}
            raise

    def _request(self, lane: Lane, sequence: int, batch: list[Outcome]) -> Callable[[], Any]:
        assert lane.producer
        number = (lane.producer.answer["pid"], lane.epoch, sequence)
        records = b",".join([outcome.record.json for outcome in batch])
        body = b'{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[%b]}' % (*number, records)
        url = path("topics", lane.topic, "partitions", lane.partition, "batches")
        return self._server.queue_post(url, "nextSeq", body, bookmark=batch[-1].record.bookmark)

    def _after_failure(self, lane: Lane, flights: deque[_Flight], error: Error) -> Verdicts:
        """Splits, renumbers or fails the oldest flight, and decides what that means for the others."""
        oldest, lane.last_batch_failed = flights.popleft(), True
        error.outcome = self._outcome_of(lane, oldest, error)
        refused, lane.closed = error.outcome == "not-applied", error.code == "topic-closed"
        if refused and blames_content(error) and (half := len(oldest.batch) // 2):  # only a bad record is to fail
            flights.extendleft(_Flight(part, is_half=True) for part in (oldest.batch[half:], oldest.batch[:half]))
            return
        if error.code in _USED_BY_A_COPY and lane.producer:
            lane.producer.retire()
        doomed: list[Outcome] = []
        if any(map(_Flight.was_sent, flights)) and not _leaves_a_gap(error):
            doomed = [outcome for flight in flights for outcome in flight.batch]
            flights.clear()
        for flight in flights:
            flight.ahead, flight.is_half = None, False
        if self._name:
            lane.failure = lane.failure or error  # later records must not get its sequence
        else:
            _warn_of_loss(lane, error)
            self._renumber(lane, error)
            if refused and error.code in NEEDS_NEW_ID and not doomed and _wait_to_renumber(oldest, error):
                flights.appendleft(_Flight(oldest.batch, renumberings=oldest.renumberings + 1))
                return
        yield oldest.batch, error
        if doomed:
            shared = copy.copy(error)
            shared.outcome = "not-applied" if refused and error.code not in _USED_BY_A_COPY else "unknown"
            yield doomed, shared

    def _outcome_of(self, lane: Lane, oldest: _Flight, error: Error) -> str:
        if oldest.overtook and error.retryable and error.code != GAP:
            return "unknown"  # a proxy may have repeated that attempt after the predecessor
        if oldest.is_half and error.code in _USED_BY_A_COPY:
            return "unknown"  # a late request with the whole batch may have got through after all
        if error.code == "producer-expired" and _has_expired_before_oldest(lane, error):
            return "not-applied"  # no earlier attempt has stored it, and the server accepts no more in this epoch
        if error.outcome == "unknown" and error.problem.get("status") == 413 and self._is_oldest_missing(lane):
            return "not-applied"  # or one lost request would make all records behind an oversized one fail
        return error.outcome

    def _is_oldest_missing(self, lane: Lane) -> bool:
        """Asks the server whether the lane's numbers still end before its oldest flight. In doubt, returns False."""
        if not lane.producer:
            return True
        url = path("topics", lane.topic, "partitions", lane.partition, "producers", lane.producer.answer["pid"])
        try:
            stored = self._server.call("GET", url, "lastSeq", self._server.deadline())
        except Exception as raised:
            error = as_verdict(raised)
            if "expiredAt" in error.problem:  # the producer has no state, but may have stored the batch before
                return _has_expired_before_oldest(lane, error)
            return lane.place.next_seq == 0 and error.code in ("unknown-producer-id", "unknown-topic")
        return (stored["epoch"], stored["lastSeq"]) < (lane.epoch, lane.place.next_seq)

    def place(self, topic: str, partition: int, deadline: float) -> Place:
        """Returns where the named producer is in a partition for which it has no lane."""
        producer = self.claimed(deadline)
        if self.dropped:
            producer = self._server.call("GET", path("producers", str(self._name)), "pid", deadline)
        return _place_in(producer, topic, partition)

    def await_claim(self) -> None:
        """Waits for a request for the producer id, if one is in flight."""
        self._claiming.run(lambda: None, math.inf)

    def claimed(self, deadline: float) -> dict[str, Any]:
        """Claims the name, unless that has been done, and returns the server's response to the claim."""
        return self._claim(deadline).answer

    def claim_name(self, deadline: float, stop: Stopped) -> None:
        """Claims the name for a transaction, unless the client has no name or has already claimed it.

        A program may be allowed to commit transactions, but not to claim its name. It then goes on without a fence.
        """
        if not self._name or self._producer or time.monotonic() < self._claims_paused_until:
            return

        try:
            self._server.retry(self._attempt_claim, deadline, stop)
        except Error as error:
            if not _is_claim_refused(error):
                error.outcome = "not-applied"  # whatever has become of the claim, the transaction was not sent
                raise

            self._claims_paused_until = time.monotonic() + _PAUSE_AFTER_REFUSED_CLAIM
            if self._refusal_reported.acquire(blocking=False):
                report_refused_claim(error)

    def _attempt_claim(self) -> None:
        """Concurrent transactions share an attempt, or each would wait for the timeouts of all those before it.

        It runs in the background, because a signal handler that flushes would wait forever if its thread held the lock.
        """
        attempt = self._claim_attempt
        if not attempt or attempt.done():
            claim_once = on_behalf_of_this_thread(partial(self._claim, deadline=0))
            attempt = self._claim_attempt = self._requests.run(claim_once)

        try:
            attempt.result()
        except Error as shared:
            raise copy.copy(shared) from shared.__cause__

    def reserve_id(self, request_id: Callable[[], Identity]) -> bool:
        """Gets a producer id ahead of time. Returns False if none is needed.

        A name is not claimed ahead of time, because that would fence a program that is still sending under it.
        """
        if self._name:
            return False

        def reserve() -> bool:
            if (producer := self._producer) and not self._is_spent(producer):
                return False
            self._producer = self._claiming.attempt(request_id)
            return True

        return self._claiming.run(reserve, math.inf)

    def _claim(self, deadline: float) -> Identity:
        def claim_if_needed() -> Identity:
            producer = self._producer  # another worker may remove it meanwhile
            if not producer or self._is_spent(producer):
                method, url = ("PUT", path("producers", self._name)) if self._name else ("POST", "/producers")
                send = partial(self._server.attempt, method, url, "pid", headers=RANDOM_ID)
                answer = self._server.retry(partial(self._claiming.attempt, send), deadline)
                if self._name:  # first, because `claim_name` looks at the producer without the lock
                    self._server.fence = Fence(answer["pid"], answer["epoch"])
                producer = self._producer = Identity(answer)
            return producer

        return self._claiming.run(claim_if_needed, deadline)

    def _is_spent(self, producer: Identity) -> bool:
        return not self._name and producer.may_be_shared()

    def _renumber(self, lane: Lane, error: Error) -> None:
        """Starts again at 0. A higher epoch keeps a record that was given up from being stored after later ones."""
        if error.code in (*NEEDS_NEW_ID, "forbidden") or lane.epoch >= _MAX_EPOCHS:
            if self._producer is lane.producer:
                self._producer = None
            lane.producer = None
        else:
            lane.epoch, lane.place = lane.epoch + 1, Place()


def _place_in(producer: dict[str, Any], topic: str, partition: int) -> Place:
    for state in producer["partitions"]:
        if (state["topic"], state["partition"]) == (topic, partition):
            return Place(state["nextSeq"], state["lastOffset"])
    return Place()


def _was_stored_before_expiry(error: Error, epoch: int, last_sequence: int) -> bool:
    """When the server lets a producer expire, it remembers how far the producer had come."""
    stored = error.problem.get("lastSeq")
    is_ours = error.code == "producer-expired" and error.problem.get("lastEpoch") == epoch
    return is_ours and stored is not None and stored >= last_sequence


def _has_expired_before_oldest(lane: Lane, error: Error) -> bool:
    """Tells whether an expired producer's numbers end before the lane's oldest flight. The server may not know."""
    epoch, stored = error.problem.get("lastEpoch"), error.problem.get("lastSeq")
    return epoch is not None and stored is not None and (epoch, stored) < (lane.epoch, lane.place.next_seq)


def _wait_to_renumber(flight: _Flight, refusal: Error) -> bool:
    """Backs off before a refused batch gets another producer id. Returns False if it has no time left for that.

    One new id may not be enough: the lane takes the one that other lanes use, which a rollback may have lost too.
    """
    if not flight.renumberings:
        return True

    delay = backoff(flight.renumberings - 1)
    if time.monotonic() + delay > flight.batch[-1].deadline:
        return False

    if flight.renumberings == 2:  # a single rollback does not explain that many refusals
        report(logging.WARNING, "%s; trying again with a new producer id", refusal)
    time.sleep(delay)
    return True


def _is_claim_refused(error: Error) -> bool:
    """Tells a refusal of the claim from an outage or a wrong token, which would fail the transaction too."""
    is_lasting = not error.retryable or error.code == "rate-limited"
    return is_lasting and error.problem.get("status") not in (None, 401)


def _warn_of_loss(lane: Lane, refusal: Error) -> None:
    """Warns, once for each producer id, if a refusal of the oldest batch shows fewer records than were acknowledged."""
    kept = count_kept_records(refusal, lane.epoch, lane.in_kafka)
    if kept is None or kept >= lane.place.next_seq:
        return

    if lane.producer and lane.producer.loss_reported.acquire(blocking=False):
        report_loss(lane.topic, lane.partition, lane.place.next_seq - kept)


def _leaves_a_gap(error: Error) -> bool:
    """Tells whether the numbers of a failed batch stay unused for good, so that no batch behind it can be stored."""
    is_final = not error.retryable or error.code == GAP
    return is_final and error.outcome == "not-applied" and error.code not in _USED_BY_A_COPY


def as_verdict(raised: Exception) -> Error:
    """Returns the error for a future. It has no traceback and no cause, which would keep the whole batch in memory."""
    return copy.copy(raised) if isinstance(raised, Error) else Error("internal", repr(raised), "unknown")


def stopped(failure: Exception) -> Error:
    return Error("stopped", f"this record was not sent, because an earlier record has failed: {failure}", "not-applied")
