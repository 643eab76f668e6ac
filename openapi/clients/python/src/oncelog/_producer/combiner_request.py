"""`POST /appends`, which carries the batches of many partitions in one request.

Such a combined request is only another way to make each batch's first attempt. The server commits the batches
independently, and recognises each one when it is retried on its partition's own route.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from .._server import GAP, Error, Server
from .batches import CombinedFailure
from .future import RecordFuture
from .partition_queue import PartitionQueue

_BODY = b'{"appends":[%b]}'
MAX_BATCHES = 256
MAX_COMBINED_BYTES = (64 << 10) - len(_BODY)  #: of all items of a request, with a comma for each

CombinedResult = dict[str, Any] | CombinedFailure  #: the acknowledgement of an item, or its failure


class CombinedBatch(NamedTuple):
    """The next batch of a lane, as part of a combined request."""

    queue: PartitionQueue
    batch: list[RecordFuture]
    json: bytes


def encode_batch(queue: PartitionQueue, batch: list[RecordFuture]) -> CombinedBatch:
    assert queue.producer_id
    target = b'"topic":%b,"partition":%d' % (json.dumps(str(queue.topic)).encode(), queue.partition)
    numbers = b'"pid":%d,"epoch":%d,"baseSeq":%d' % (
        queue.producer_id.response["pid"],
        queue.epoch,
        queue.position.next_seq,
    )
    bookmark = b',"bookmark":"%b"' % text if (text := batch[-1].record.bookmark) else b""  # which needs no escapes
    records = b",".join([future.record.json for future in batch])
    return CombinedBatch(queue, batch, b'{%b,%b%b,"records":[%b]}' % (target, numbers, bookmark, records))


def post_batches(server: Server, batches: list[CombinedBatch]) -> list[CombinedResult]:
    """Makes one attempt. Returns the acknowledgement of each item, or raises unless all are stored."""
    body = _BODY % b",".join([combined.json for combined in batches])
    responses = server.queue_post("/appends", "appends", body, prefer=b"partial-acks")()["appends"]

    if (
        not isinstance(responses, list)
        or len(responses) != len(batches)
        or not all(map(_acknowledges, responses, batches))
    ):
        raise Error("foreign-answer", "the response does not match the request", "unknown", status=200)
    return responses


def _acknowledges(response: Any, combined: CombinedBatch) -> bool:
    """A misconfigured proxy or cache can return a well-formed response that belongs to another request."""
    if (
        not isinstance(response, dict)
        or "baseOffset" not in response
        or not isinstance(response.get("duplicate"), bool)
    ):
        return False

    queue, count, first = combined.queue, len(combined.batch), response["baseOffset"]
    expected = str(queue.topic), queue.partition, queue.position.next_seq + count
    if (response.get("topic"), response.get("partition"), response.get("nextSeq")) != expected:
        return False
    if first is None:  # the server has forgotten the offsets of an old duplicate
        return bool(response["duplicate"])
    return isinstance(first, int) and response.get("lastOffset") == first + count - 1


def results_of_failed_request(error: Error, batches: list[CombinedBatch]) -> list[CombinedResult]:
    """Returns each item's acknowledgement if the server has stored it all the same, and otherwise its failure."""
    listed = error.problem.get("acks")
    acks = [ack for ack in listed if isinstance(ack, dict)] if isinstance(listed, list) else []
    by_partition = {f"{ack.get('topic')}/{ack.get('partition')}": ack for ack in acks}

    results: list[CombinedResult] = []
    for combined, failure in zip(batches, _failures_of_batches(error, len(batches)), strict=True):
        ack = by_partition.get(f"{combined.queue.topic!s}/{int(combined.queue.partition)}", {})
        results.append(ack if _acknowledges(ack, combined) else failure)
    return results


def _failures_of_batches(error: Error, count: int) -> list[CombinedFailure]:
    """Returns what the failure of a request means for each item. Each gets its own error, because retries change it."""
    # One item's 413 leaves the others stored. Once a proxy has replaced its body, it looks like the proxy's own 413.
    stored_nothing = error.outcome == "not-applied" and error.code != "foreign-answer"
    problem = {name: value for name, value in error.problem.items() if name != "acks"}
    refused = _pointers(problem.pop("errors", None))
    retryable, applies_to_all = error.retryable and error.code != GAP, _applies_to_all(error)

    failures = []
    for index in range(count):
        outcome = "not-applied" if stored_nothing or f"/appends/{index}" in refused else "unknown"
        own_error = Error(error.code, error.args[1], outcome, retryable, **problem)
        failures.append(CombinedFailure(own_error, ends_attempt=applies_to_all))
    return failures


def _pointers(errors: Any) -> set[str]:
    if not isinstance(errors, list):
        return set()
    return {str(error.get("pointer")) for error in errors if isinstance(error, dict)}


def _applies_to_all(error: Error) -> bool:
    """Tells whether each batch is to treat the error as its own.

    A final 5xx does not count. It may be about the route or about one damaged partition, and would fail healthy ones.
    """
    status = error.problem.get("status")
    if status is None:
        return error.code == "unreachable"
    return error.retryable and status != 501 and (status in (408, 429) or status >= 500)
