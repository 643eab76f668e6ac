"""Rules of the API that JSON Schema cannot express.

If a generated request should be valid, but breaks a rule that the document has only in words, the hooks
correct it. Requests that should be invalid are not changed."""

import re

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData, ServerError
from schemathesis.generation import GenerationMode
from schemathesis.openapi.checks import EnsureResourceAvailability, JsonSchemaError, RejectedPositiveData, UseAfterFree

SEQUENCE = ("pid", "epoch", "baseSeq")


# One record, the text "hello 44" (docs/BATCH.md).
BATCH = "OL\x01\0\0\0\0\x01\0\0\0\x03\0\0\0\x0a3u$5\x01\x01\0\0\x08hello 44"

FORMS = ("application/json", "application/x-ndjson", "application/vnd.oncelog.batch")

# Where a consumer can start. The document lists these forms only in words.
STARTS = ("latest", "-2", "2026-01-02T03:04:05Z")

# The consumers that a claim or a commit has created since they were last deleted.
consumers = set()

EXPORTS = ("exportCSV", "exportCSVGzip", "exportNDJSON", "exportNDJSONGzip")

# Operations for which the document has some rules only in words. For example, a sequence needs a
# producer, and a transaction must not have the same partition twice.
RULES_IN_WORDS = (
    "appendBatch", "appendBatches", "appendOneRecord", "transact", "readRecords", "readTopic",
    "describeKey", "describeProducer", "commitPosition", "describeEvent", "updateSource", "pausePush",
    "listBookmarks", *EXPORTS,
)


def wrong_only_in(case, part):
    """Whether only this part of a request should be invalid."""
    wrong = [place for place, info in case.meta.components.items() if info.mode is GenerationMode.NEGATIVE]
    return all(place.value == part for place in wrong)


def operation_id(case):
    return case.operation.definition.raw.get("operationId")


def consumer_of(case):
    return str(case.path_parameters.get("topic")), str(case.path_parameters.get("consumer"))


def whole(value):
    """For JSON Schema, 1.0 is an integer. The API does not accept integers with a fraction."""
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if isinstance(value, list):
        return [whole(v) for v in value]
    if isinstance(value, dict):
        return {k: whole(v) for k, v in value.items()}
    return value


def has_null(value):
    if isinstance(value, dict):
        return any(v is None or has_null(v) for v in value.values())
    return isinstance(value, list) and any(has_null(v) for v in value)


def has_digit_for_boolean(case):
    parameters = case.operation.definition.raw.get("parameters", [])
    return any(p["schema"].get("type") == "boolean" and str(case.query.get(p["name"])) in ("0", "1") for p in parameters)


def together(query, *names):
    """Removes these query parameters unless all of them are present."""
    if not all(name in query for name in names):
        for name in names:
            query.pop(name, None)


@schemathesis.serializer("application/x-ndjson", "application/vnd.oncelog.batch")
def as_it_is(context, value):
    """In the document, both media types are strings."""
    return value if isinstance(value, bytes) else str(value).encode()


@schemathesis.hook
def before_call(context, case, kwargs):
    operation, query = operation_id(case), case.query
    if isinstance(query.get("waitMs"), int):
        query["waitMs"] = min(query["waitMs"], 20)  # a long poll is as right when it is short
    if isinstance(case.body, dict) and isinstance(case.body.get("waitMs"), (int, float)):
        case.body["waitMs"] = min(case.body["waitMs"], 20)
    ends_topic = operation in ("deleteTopic", "closeTopic") or str(query.get("close")).lower() in ("true", "1")
    if ends_topic and case.path_parameters.get("topic") == "seed":
        case.path_parameters["topic"] = "orders"  # the other calls need it
    life = case.body.get("expireAfterMs") if isinstance(case.body, dict) else None
    if type(life) is int and life > 0:
        case.body["expireAfterMs"] = max(life, 3_600_000)  # no topic may go between two calls
    if case.meta is None or case.meta.generation.mode is not GenerationMode.POSITIVE:
        return
    case.body = whole(case.body)
    for name in ("pageToken", "cursor", "until"):
        query.pop(name, None)  # only one that was given out is right
    if operation in ("readRecords", "readTopic", *EXPORTS):
        query.pop("where", None)  # PLACE=TEXT
        if len(str(query.get("contains", "")).encode(errors="replace")) > 1024:
            del query["contains"]  # the limit counts bytes
    if operation == "eraseRecords":
        case.body.pop("cursor", None)  # likewise
    if operation == "tellStory":  # one way to name the record
        key = next((name for name in ("eventId", "idempotencyKey") if query.get(name)), None)
        case.query = {key: query[key]} if key else {name: query.get(name, 0) for name in ("partition", "offset")}
    if operation in ("dismissDeadLetters", "retryDeadLetters"):  # one letter, or all
        one = {name: case.body.get(name, 0) for name in ("partition", "offset")}
        target = {"to": case.body["to"]} if operation == "retryDeadLetters" else {}
        case.body = target | ({"all": True} if case.body.get("all") else one)
    if operation in ("events", "listSnapshots"):
        together(query, "topic", "partition")
    if operation == "listProducers" and "topic" not in query:
        query.pop("partition", None)  # it needs a topic
    if operation == "events" and "topic" in query:
        query.pop("pid", None)  # one thing to look at
    if operation == "readTopic":
        case.headers.pop("Last-Event-ID", None)
    if operation == "readRecords" and "offset" in query:
        query.pop("from", None)  # one place to start
    if operation == "claimPartitions" and case.body.get("from", "earliest") != "earliest":
        case.body["from"] = STARTS[len(case.body["from"]) % len(STARTS)]
    if operation == "appendOneRecord":
        query.pop("idempotencyKeyFrom", None)  # a place in a body that has it
        query.pop("headers", None)
    if operation in ("appendBatch", "transact"):
        case.headers.pop("Idempotency-Key", None)  # or a producer's sequence
    if operation == "appendBatch":
        query.pop("expectedOffset", None)  # goes with a sequence or a key
        # The headers say the same as the query, and in a JSON batch it is the body that does.
        together(query, *SEQUENCE)
        for name in ("Producer-Id", "Producer-Epoch", "Producer-Seq"):
            case.headers.pop(name, None)
        if case.media_type == "*/*":
            case.headers["Content-Type"] = "text/plain"  # not one of the other three
        else:
            case.headers.pop("Record-Key", None)
        if case.media_type == "application/json":
            for name in SEQUENCE:
                query.pop(name, None)
        elif case.media_type in FORMS:
            # Strings to the document, which are not any strings.
            content = case.operation.definition.raw["requestBody"]["content"]
            case.body = content[case.media_type].get("example", BATCH)
    if operation in ("createTopic", "putTopic", "updateTopic") and isinstance(case.body, dict) and case.body.get("partitions"):
        case.body["partitions"] = min(case.body["partitions"], 4)  # a snapshot of all takes time


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code == 200 and operation_id(case) in ("claimPartitions", "commitPosition"):
        consumers.add(consumer_of(case))
    if response.status_code == 204 and operation_id(case) == "deleteConsumer":
        consumers.discard(consumer_of(case))


@schemathesis.hook
def filter_failure(context, failure, case, response):
    operation = operation_id(case)
    is_alarm = operation == "listFindings" and "check" in case.query and response.status_code == 503
    if is_alarm and isinstance(failure, (ServerError, RejectedPositiveData)):
        return False  # that is how a check reports findings, and the refused requests of this run raise some
    if isinstance(failure, UseAfterFree):
        if "/records`" in failure.message:
            return False  # a trim deletes records, and the partition stays
        return consumer_of(case) not in consumers
    if isinstance(failure, EnsureResourceAvailability):
        if re.fullmatch("[0-9a-f]{16}", str(case.path_parameters.get("topic"))):
            return False  # a link that schemathesis has guessed takes the topic's id for its name
        # A new topic has no source, and a new consumer no push.
        return response.json().get("code") not in ("unknown-source", "unknown-push")
    if isinstance(failure, JsonSchemaError) and operation == "events":
        # To a document before 3.2 a stream is a string. The server's own tests look at events.
        return False
    if isinstance(failure, RejectedPositiveData):
        if response.status_code == 413:
            return False  # an earlier call may have set a topic's limits to a few bytes
        return response.status_code != 400 or operation not in RULES_IN_WORDS
    if not isinstance(failure, AcceptedNegativeData):
        return True
    if operation == "readRecords" and wrong_only_in(case, "header"):
        return False  # Last-Event-ID is for event streams, and nobody looks at it elsewhere
    if "idempotencyKeyFrom" in case.query and wrong_only_in(case, "query"):
        return False  # it makes the server ignore the parameters that a sender adds
    if wrong_only_in(case, "query") and has_digit_for_boolean(case):
        return False  # generated PHP clients send 0 and 1
    if wrong_only_in(case, "body"):
        if has_null(case.body):
            return False  # null is the same as leaving an optional member out
        if operation in ("appendBatch", "takeSnapshots", "putTopic") and not (response.request.body or b"").strip():
            # Blanks count as no bytes. No bytes are a value as good as others, and a body that may be left out.
            return False
        if operation in ("takeSnapshots", "putTopic") and case.body is None:
            return False  # null is the same as leaving an optional body out
        if operation == "appendOneRecord":
            return False  # any body is a value
        if operation == "appendBatch" and response.request.headers.get("Content-Type") not in FORMS:
            return False  # any bytes are a value
    if operation == "appendBatch" and isinstance(case.body, dict):
        # Timestamps may be integers as well; the document leaves that out to give clients
        # one type.
        records = case.body.get("records")
        if isinstance(records, list) and any(isinstance(r, dict) and isinstance(r.get("timestamp"), int) for r in records):
            return False
    return True
