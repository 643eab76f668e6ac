"""`POST /appends`, which carries the batches of many partitions in one request.

Such a combined request is only another way to make each batch's first attempt. The server commits the batches
independently, and recognises each one when it is retried on its partition's own route.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from .._server import GAP, Error, Server
from .batches import CombinedFailure, Lane
from .future import Outcome

_BODY = b'{"appends":[%b]}'
MAX_ITEMS = 256
MAX_ITEM_BYTES = (64 << 10) - len(_BODY)  #: of all items of a request, with a comma for each

Result = dict[str, Any] | CombinedFailure  #: the acknowledgement of an item, or its failure


class Item(NamedTuple):
    """The next batch of a lane, as part of a combined request."""

    lane: Lane
    batch: list[Outcome]
    json: bytes


def encode_item(lane: Lane, batch: list[Outcome]) -> Item:
    assert lane.producer
    target = b'"topic":%b,"partition":%d' % (json.dumps(str(lane.topic)).encode(), lane.partition)
    numbers = b'"pid":%d,"epoch":%d,"baseSeq":%d' % (lane.producer.answer["pid"], lane.epoch, lane.place.next_seq)
    bookmark = b',"bookmark":"%b"' % text if (text := batch[-1].record.bookmark) else b""  # which needs no escapes
    records = b",".join([outcome.record.json for outcome in batch])
    return Item(lane, batch, b'{%b,%b%b,"records":[%b]}' % (target, numbers, bookmark, records))


def post_items(server: Server, items: list[Item]) -> list[Result]:
    """Makes one attempt. Returns the acknowledgement of each item, or raises unless all are stored."""
    body = _BODY % b",".join([item.json for item in items])
    answers = server.queue_post("/appends", "appends", body, prefer=b"partial-acks")()["appends"]

    if not isinstance(answers, list) or len(answers) != len(items) or not all(map(_acknowledges, answers, items)):
        raise Error("foreign-answer", "the response does not match the request", "unknown", status=200)
    return answers


def _acknowledges(answer: Any, item: Item) -> bool:
    """A misconfigured proxy or cache can return a well-formed response that belongs to another request."""
    if not isinstance(answer, dict) or "baseOffset" not in answer or not isinstance(answer.get("duplicate"), bool):
        return False

    lane, count, first = item.lane, len(item.batch), answer["baseOffset"]
    expected = str(lane.topic), lane.partition, lane.place.next_seq + count
    if (answer.get("topic"), answer.get("partition"), answer.get("nextSeq")) != expected:
        return False
    if first is None:  # the server has forgotten the offsets of an old duplicate
        return bool(answer["duplicate"])
    return isinstance(first, int) and answer.get("lastOffset") == first + count - 1


def results_of_failed_request(error: Error, items: list[Item]) -> list[Result]:
    """Returns each item's acknowledgement if the server has stored it all the same, and otherwise its failure."""
    listed = error.problem.get("acks")
    acks = [ack for ack in listed if isinstance(ack, dict)] if isinstance(listed, list) else []
    by_partition = {f"{ack.get('topic')}/{ack.get('partition')}": ack for ack in acks}

    results: list[Result] = []
    for item, failure in zip(items, _failures_of_items(error, len(items)), strict=True):
        ack = by_partition.get(f"{item.lane.topic!s}/{int(item.lane.partition)}", {})
        results.append(ack if _acknowledges(ack, item) else failure)
    return results


def _failures_of_items(error: Error, count: int) -> list[CombinedFailure]:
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
