"""Asks the server for the offsets for which added partitions wait; see `Window.should_give_up_early`.

A claim cannot bring them, because the wait may begin later: when the topic grows, or when an added partition gets its
first record.
"""

import math
import time
from concurrent.futures import Future

from .._server import Error
from .job import Job

_INTERVAL = 1.0  # seconds for which all failures share one lookup
_TIMEOUT = 2.0  # seconds that a failed record may wait for it


class AwaitedOffsets:
    """The lookups of one concurrent worker. Only one thread may use it."""

    def __init__(self, job: Job) -> None:
        self._job = job
        self._latest: Future[dict[int, int]] | None = None
        self._began = -math.inf

    def look_up(self) -> Future[dict[int, int]]:
        """Returns a future of the offsets, by partition. There are none if the request fails."""
        now = time.monotonic()
        if self._latest is None or now >= self._began + _INTERVAL:
            self._latest, self._began = self._job.start(self._request), now
        return self._latest

    def _request(self) -> dict[int, int]:
        try:
            consumer = self._job.server.attempt("GET", self._job.url, "partitions", timeout=_TIMEOUT)
        except Error:
            return {}  # the record is retried, and its next failure asks again
        return {position["partition"]: position.get("awaitedOffset", 0) for position in consumer["partitions"]}
