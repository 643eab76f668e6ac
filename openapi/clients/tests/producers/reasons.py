"""The reasons for which the manual lets a record fail. Each function tells whether its reason applies to a call."""

import math

from partitioning import partition_of, possible_partition_counts

OVERHEAD = 200  # bytes that a record's request may have besides the value

# Go has codes of its own for a timeout. The other clients report the failure of the last attempt.
TIMED_OUT = ("delivery-timeout", "request-timeout", "canceled", "blocked", "undecided")
TEMPORARY = ("unreachable", "foreign-answer", "rate-limited", "not-ready")
# The server no longer knows the producer, or its latest records.
FORGOTTEN = ("out-of-order-sequence", "unknown-producer-id", "producer-expired", "undecided")


def needless_failures(history):
    """Yields the calls that have failed without a reason."""
    for session in history.sessions:
        causes = set()
        for round in session.rounds:
            causes |= {call for call in round.failures if any(reason(history, call) for reason in REASONS)}
            for call in round.failures:
                if call not in causes and not any(follows_from(history, cause, call) for cause in causes):
                    yield call


def follows_from(history, cause, call):
    """openapi/clients/README.md#errors: one failure can stop a producer, or leave the records behind it undecided."""
    if history.scenario.producer != "unnamed":
        return call.error.stopped or call.error.code in ("stopped", "undecided", cause.error.code)
    if call.error.stopped:
        return False
    return call.round is cause.round and call.error.outcome == cause.error.outcome == "unknown"


def timed_out(history, call):
    """openapi/clients/README.md#errors. On a busy machine, any record of an impatient client can time out.

    Every outage is far shorter than the deadline of any other client, and so must fail nothing.
    """
    return history.scenario.impatient and call.error.code in (*TIMED_OUT, *TEMPORARY)


def cancelled(history, call):
    """The caller has stopped waiting for its append."""
    return call.error.code == "canceled" and call.round.calls.index(call) in call.round.write.cancelled


def closed(history, call):
    """docs/producers.md#what-covers-which-write: a closed client may refuse an append, or stop retrying one."""
    has_cause_to_retry = call.round.traffic.is_disturbed and call.error.code in TEMPORARY
    return bool(call.round.write.close_after) and (call.error.code == "closed" or has_cause_to_retry)


def refused_by_proxy(history, call):
    """docs/producers.md#what-a-failure-means: Go's Send retries such a batch instead."""
    if history.client == "go" and call.round.write.method == "send":
        return False
    return call.round.traffic.is_refused and call.error.code in ("foreign-answer", "undecided")


def too_large(history, call):
    """openapi/clients/README.md#sending: such a record does not fail the rest of its batch."""
    is_transaction = call.round.write.method == "transaction"
    records = [other.record for other in call.round.calls if other.record.sender == call.record.sender]
    size = sum(len(record.value) + OVERHEAD for record in (records if is_transaction else [call.record]))
    return _blames_size(call.error) and size > min(_size_limits(history, call))


def batch_too_large_after_a_loss(history, call):
    """docs/internals/go-client.md#records-that-are-refused: a batch that may be stored cannot be split.

    A client makes such a batch only if the proxy has a limit, or if that of the topic has changed.
    """
    has_proxy_limit = history.states[call.round.last_state].body_limit < math.inf
    is_limit_unknown = has_proxy_limit or len(_size_limits(history, call)) > 1
    return _blames_size(call.error) and is_limit_unknown and _may_be_stored(history, call)


def missing_topic(history, call):
    """openapi/clients/README.md#store-several-records-atomically: a transaction creates no topic."""
    topics = [topic for state in history.states_during(call.round) for topic in state.topics.values()]
    is_transaction = call.round.write.method == "transaction"
    is_missing = any(not topic.partitions or is_transaction and not topic.exists for topic in topics)
    return call.error.code == "unknown-topic" and is_missing and not call.follows_creation


def missing_partition(history, call):
    """openapi/clients/README.md#sending: if a topic has lost partitions, a write can fail unless it is routed again."""
    is_routed_again = history.scenario.producer == "unnamed" and call.record.partition is None
    if call.error.code != "unknown-partition" or is_routed_again:
        return False

    together = call.round.calls if call.round.write.method == "transaction" else [call]
    return any(_highest_partition(history, other) >= _fewest_partitions(history, other) for other in together)


def fenced(history, call):
    """docs/guarantees.md#a-producer-is-replaced. A claim that an impatient client has given up can fence it too."""
    first, *_, last = history.states_of_session_until(call.round)
    is_replaced = last.takeovers > first.takeovers or history.scenario.impatient
    return history.scenario.producer != "unnamed" and is_replaced and call.error.code == "producer-fenced"


def server_has_lost_data(history, call):
    """docs/recovery.md#what-producers-notice: a named producer stops, and one without a name continues.

    The latter fails only a record that it cannot send again, because an earlier attempt may have stored it.
    """
    first, *_, last = history.states_of_session_until(call.round)
    if first.log == last.log:
        return False
    return history.scenario.producer != "unnamed" or call.error.code in FORGOTTEN and _may_be_stored(history, call)


REASONS = [
    timed_out,
    cancelled,
    closed,
    refused_by_proxy,
    too_large,
    batch_too_large_after_a_loss,
    missing_topic,
    missing_partition,
    fenced,
    server_has_lost_data,
]


def _may_be_stored(history, call):
    """Tells whether the client says so, and has cause to."""
    has_cause = call.round.traffic.is_disturbed or history.scenario.impatient
    return call.error.outcome == "unknown" and has_cause


def _blames_size(error):
    return error.code == "too-large" or error.status == 413


def _size_limits(history, call):
    """Includes the earlier ones, because a client may remember a limit that the topic no longer has."""
    states = history.states_of_session_until(call.round)
    return {min(state.body_limit, topic.batch_bytes) for state in states for topic in state.topics.values()}


def _highest_partition(history, call):
    record, counts = call.record, possible_partition_counts(history, call)
    if record.partition is not None:
        return record.partition
    return max((partition_of(record.key, count) if record.key else count - 1 for count in counts), default=0)


def _fewest_partitions(history, call):
    counts = [state.topics[call.record.topic].partitions for state in history.states_during(call.round)]
    return min(filter(None, counts), default=0)
