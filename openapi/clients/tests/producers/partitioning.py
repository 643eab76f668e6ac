"""Where a record key belongs, computed without any of the clients' code."""

import functools


def partition_of(key, partitions):
    """See docs/producers.md#choose-a-partition."""
    return (_murmur2(key.encode()) & 0x7FFFFFFF) % partitions


@functools.cache
def _murmur2(data):
    def mix(number):
        return number * 0x5BD1E995 % 2**32

    state = 0x9747B28C ^ len(data)
    while len(data) >= 4:
        word = mix(int.from_bytes(data[:4], "little"))
        state = mix(state) ^ mix(word ^ word >> 24)
        data = data[4:]
    if data:
        state = mix(state ^ int.from_bytes(data, "little"))

    state = mix(state ^ state >> 13)
    return state ^ state >> 15


def possible_partition_counts(history, call):
    """Returns the counts that may decide the partition of a call. See openapi/clients/README.md#sending.

    The server routes an append with the current count, and refuses other writes if their count is outdated. Only a
    named producer keeps its count for minutes, which is longer than a scenario takes, or until a key's partition has
    been missing.
    """
    round, topic = call.round, call.record.topic
    if history.scenario.producer == "resuming":
        states = history.states  # it keeps the count of the first run that has stored anything, which may be any run
    elif history.scenario.producer == "named" and round.write.method != "append":
        states = history.states[_oldest_state_still_cached(round, topic) : round.last_state + 1]
    elif call.error and call.error.outcome == "unknown":
        states = history.states[round.first_state :]  # its request can arrive at any time
    else:
        states = history.states_during(round)
    return {state.topics[topic].partitions for state in states} - {0}


def _oldest_state_still_cached(round, topic):
    for earlier in reversed(round.earlier_rounds):
        if _has_missed_a_partition(earlier, topic):
            return earlier.first_state
    return round.session.first_state


def _has_missed_a_partition(round, topic):
    """The error of a transaction may be about another topic."""
    failures = [call for call in round.failures if call.record.topic == topic and call.record.key]
    return round.write.method != "transaction" and any(call.error.code == "unknown-partition" for call in failures)
