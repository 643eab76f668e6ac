"""Decides which batches share a request, and when it is sent.

Normally each busy lane has a thread, and sends its own requests. With many partitions, that is soon one request and one
thread for each record. Lanes then wait here instead, and one thread collects their batches.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Sized
from itertools import islice
from numbers import Integral

from .._server import Server
from .batches import Batches, Lane, as_verdict
from .combiner_request import (
    MAX_ITEM_BYTES,
    MAX_ITEMS,
    Item,
    Result,
    encode_item,
    post_items,
    results_of_failed_request,
)
from .combiner_route import AppendsRoute

_MIN_BUSY_LANES = 8
# Seconds for which combining goes on with fewer busy lanes. A response frees all of its lanes at once, so the first
# records of each following round would otherwise be sent alone.
_BUSY_MEMORY = 0.1
_MAX_BATCH_BYTES = 16 << 10  # a larger batch is worth a request of its own
_MAX_WAIT = 0.005  # seconds for which a batch waits for the response to other partitions
_DISCOVERY_LANES = 4  # lanes that keep sending alone while the client finds out whether it can combine
_DISCOVERY_SHARE = 0.4  # the share of an exiting process's remaining time for which the other lanes may be held back


class Combiner:
    """Holds the lanes that wait for a combined request. It shares the producer's lock.

    `batch_length` tells how many of a lane's waiting records go into its next batch. `busy` is the producer's set of
    busy lanes, which includes those that wait here.
    """

    def __init__(
        self, server: Server, batches: Batches, lock: threading.RLock, batch_length: Callable[[Lane], int], busy: Sized
    ) -> None:
        self._server, self._batches, self._lock, self._batch_length = server, batches, lock, batch_length
        self._busy = busy
        self._ready: dict[Lane, None] = {}  # oldest first
        self._has_collector = False  # a thread is about to take the ready lanes
        self._in_flight = 0  # requests
        self._answered = threading.Condition(lock)
        self._collect_by = self._busy_until = -math.inf
        self._hold_back_until = math.inf
        self._route = AppendsRoute(server, lock)

    def note_busy(self, lanes: int) -> None:
        if lanes >= _MIN_BUSY_LANES:
            self._busy_until = time.monotonic() + _BUSY_MEMORY

    def note_time_left(self, seconds: float) -> None:
        """Notes that the process ends soon, as after SIGTERM, so lanes must keep enough time to send alone."""
        self._hold_back_until = min(self._hold_back_until, time.monotonic() + _DISCOVERY_SHARE * seconds)

    def offer(self, lane: Lane, start_collector: Callable[[], object]) -> bool:
        """Takes a lane that has nothing in flight, or returns False if it needs its own thread. Call it under the lock.

        `start_collector` must have `collect` called in the background.
        """
        if time.monotonic() >= self._busy_until or self._route.is_ruled_out() or not self._has_few_records(lane):
            return False

        if not self._has_collector:
            start_collector()
            self._has_collector = True  # last, or Ctrl-C could leave all later lanes without a collector
        self._ready[lane] = None
        return True

    def collect(self, start_collector: Callable[[], object]) -> tuple[list[Item], list[Lane]]:
        """Returns the items for `post`, if any, and the lanes that need their own threads.

        The caller holds the turn of each item's lane, and must release it.
        """
        self._pace_during_discovery()

        with self._lock:
            self._answered.wait_for(lambda: not self._in_flight, max(0, self._collect_by - time.monotonic()))
            items, alone = self._take_ready()
            if items:
                self._in_flight += 1
                self._collect_by = time.monotonic() + (0 if self._ready else _MAX_WAIT)  # the rest has waited already

            self._has_collector = bool(self._ready)
            if self._ready:
                start_collector()
        return items, alone

    def post(self, items: list[Item]) -> list[Result]:
        """Sends what `collect` has returned, and returns the result of each item."""
        error = None
        try:
            results = post_items(self._server, items)
        except Exception as raised:
            error = as_verdict(raised)
            results = results_of_failed_request(error, items)

        with self._lock:
            self._route.note_result(error)
            self._in_flight -= 1
            self._answered.notify_all()
        return results

    def _waits_for_discovery(self) -> bool:
        return self._route.is_being_discovered() and time.monotonic() < self._hold_back_until

    def _pace_during_discovery(self) -> None:
        """Waits briefly if the client is about to learn whether it can use the route."""
        with self._lock:
            if not self._waits_for_discovery():
                return

        self._batches.await_claim()  # no lane can send without a producer id
        time.sleep(_MAX_WAIT)

    def _count_lanes_to_take(self) -> int:
        """Holds most lanes back while the client is about to learn whether it can use the route.

        Otherwise the first records would open a connection for each partition, and on a slow link the TLS handshakes
        would time each other out. A few lanes go on, so that records are stored even if the probe gets no response.
        """
        if not self._waits_for_discovery():
            return MAX_ITEMS

        sending_alone = len(self._busy) - len(self._ready)
        return max(0, _DISCOVERY_LANES - sending_alone)

    def _take_ready(self) -> tuple[list[Item], list[Lane]]:
        may_combine = self._route.check_usable()
        items: list[Item] = []
        alone: list[Lane] = []
        free_bytes = MAX_ITEM_BYTES

        for lane in list(islice(self._ready, self._count_lanes_to_take())):
            if not may_combine or not (item := self._prepare_item(lane)):
                alone.append(lane)
            elif len(item.json) < free_bytes:
                items.append(item)
                free_bytes -= len(item.json) + 1
            else:
                lane.turn.release()
                break
            del self._ready[lane]

        if len(items) == 1:
            items[0].lane.turn.release()
            return [], [*alone, items[0].lane]

        for item in items:
            for _ in item.batch:
                item.lane.waiting.popleft()
        return items, alone

    def _prepare_item(self, lane: Lane) -> Item | None:
        """Takes the lane's turn and encodes its next batch. Returns None, without the turn, if it must go alone."""
        # Any other value that the program has passed is left to the partition's route, which accepts or explains it.
        has_number = isinstance(lane.partition, Integral) and not isinstance(lane.partition, bool)
        if not (has_number and lane.waiting and self._has_few_records(lane) and lane.turn.acquire(blocking=False)):
            return None

        if not self._batches.prepare_to_combine(lane):
            lane.turn.release()
            return None
        return encode_item(lane, list(islice(lane.waiting, self._batch_length(lane))))

    def _has_few_records(self, lane: Lane) -> bool:
        """Tells whether all waiting records fit into one small batch. A lane's own thread can have five in flight."""
        size = 0
        for outcome in lane.waiting:
            size += len(outcome.record.json)
            if size > _MAX_BATCH_BYTES:
                return False
        return len(lane.waiting) <= 1 or self._batch_length(lane) == len(lane.waiting)
