"""Holds a history to the promises of the manual. Each check yields a description of everything that breaks its promise.

A check is named after the kind of violation that it finds.
"""

from collections import Counter, defaultdict
from itertools import pairwise
from typing import NamedTuple

from partitioning import partition_of, possible_partition_counts
from reasons import needless_failures

CHECKS = []
PROMISES = {
    "hang": "openapi/clients/README.md#errors: a client retries temporary failures, but only until its time is up",
    "crash": "a client reports each failure as an error, and does not end its program (or else this test has a bug)",
}


class Violation(NamedTuple):
    kind: str
    detail: str

    def __str__(self):
        return f"{self.kind}: {self.detail}\nThe promise: {PROMISES[self.kind]}"


def judge(history):
    """Returns the first violation of each kind."""
    firsts = [(check.__name__, next(check(history), None)) for check in CHECKS]
    return [Violation(kind, detail) for kind, detail in firsts if detail]


def promise(page, text):
    def add(check):
        CHECKS.append(check)
        PROMISES[check.__name__] = f"{page}: {text}"
        return check

    return add


class Locations:
    """Finds a record in the logs."""

    def __init__(self, history):
        self._history, self._found = history, defaultdict(list)
        for number, log in enumerate(history.logs):
            for stored in log:
                self._found[stored.id].append((number, stored))

    def during(self, call):
        """Returns its locations in the logs that have existed while the call was under way."""
        logs = {state.log for state in self._history.states_during(call.round)}
        return [stored for number, stored in self._found[call.record.id] if number in logs]

    def after(self, call):
        """Leaves out a log that has ended during the call, because the client could no longer ask about it."""
        first = self._history.states[call.round.last_state].log
        return [stored for number, stored in self._found[call.record.id] if number >= first]


def _list(locations):
    return ", ".join(map(str, locations)) or "no offset"


def _calls_by_record(history):
    """Returns a list of calls for each record, oldest first."""
    calls = defaultdict(list)
    for call in history.calls:
        calls[call.record.id].append(call)
    return calls.values()


# What is stored


@promise("docs/guarantees.md", "an acknowledged record is stored, at the partition and offset of its acknowledgement")
def lost(history):
    locations = Locations(history)
    for call in history.calls:
        if call.ack and not any(_is_at(call.ack, stored) for stored in locations.during(call)):
            yield f"{call} has got {call.ack}, but is at {_list(locations.during(call))}"


def _is_at(ack, stored):
    may_lack_offset = ack.duplicate or ack.partition is None
    has_offset = ack.offset == stored.offset or ack.offset is None and may_lack_offset
    return ack.partition in (None, stored.partition) and has_offset


@promise("openapi/clients/README.md#sending", "the log has the topic, key and value that were sent")
def changed(history):
    for log in history.logs:
        for stored in log:
            sent = history.records[stored.id]
            if (stored.topic, stored.key, stored.value) != (sent.topic, sent.key, sent.value):
                yield f"{sent} is stored as {stored!r}"


@promise("docs/guarantees.md#a-response-is-lost", "a retry never stores a record a second time")
def repeated(history):
    for log in history.logs:
        for id, copies in Counter(stored.id for stored in log).items():
            if copies > 1:
                yield f"record {id} is at {_list(stored for stored in log if stored.id == id)}"


@promise("openapi/clients/README.md#sending", "each partition stores a sender's records in the order of its sends")
def out_of_order(history):
    sequences = {call.record.id: _sequence_of(history, call) for call in history.calls}
    for log in history.logs:
        latest = {}
        for stored in log:
            if sequence := sequences[stored.id]:
                previous = latest.get(key := (stored.topic, stored.partition, sequence), stored)
                if previous.id > stored.id:
                    yield f"record {stored.id} is at {stored}, behind record {previous.id} at {previous}"
                latest[key] = stored


def _sequence_of(history, call):
    """Returns what the calls have in common that must stay in order, or None if this one is in no order."""
    if call.round.write.method != "send":
        return None
    if history.scenario.producer != "unnamed":
        return (call.record.sender,)

    # A client that has no name cannot fence the late requests of the one before it.
    sequence = call.record.sender, call.round.session
    if call.record.partition is not None or len(possible_partition_counts(history, call)) <= 1:
        return sequence

    # A record that is routed again can reach a partition that has stored later records of other keys before the change.
    return (*sequence, call.record.key) if call.record.key else None


@promise("docs/producers.md#choose-a-partition", "a record goes to the partition that it names, or to that of its key")
def misplaced(history):
    locations = Locations(history)
    for calls in _calls_by_record(history):
        choices = [_allowed_partitions(history, call) for call in calls]
        if None in choices:
            continue

        allowed = set().union(*choices)  # any of the calls may have stored the record
        for call in calls:
            for stored in locations.during(call):
                if stored.partition not in allowed:
                    yield f"{call} with the key {call.record.key} is at {stored}, want a partition of {sorted(allowed)}"


def _allowed_partitions(history, call):
    """Returns None if the client is free to choose."""
    record, producer = call.record, history.scenario.producer
    if record.partition is not None:
        return {record.partition}

    # openapi/clients/README.md#named-producers
    keeps_to_one = producer == "named" and history.client != "go" and call.round.write.method == "send"
    if keeps_to_one or producer == "resuming" and not record.key:
        return {0}
    if not record.key:
        return None
    return {partition_of(record.key, count) for count in possible_partition_counts(history, call)}


@promise("openapi/clients/README.md#named-producers", "an import spreads its keys as it did in its first run")
def moved_key(history):
    first_locations = {}
    for stored in history.logs[-1] if history.scenario.producer == "resuming" else []:
        first = first_locations.setdefault((stored.topic, stored.key), stored)
        if stored.key and stored.partition != first.partition:
            yield f"the key {stored.key} is at {first} and at {stored}"


@promise("docs/producers.md#what-covers-which-write", "a transaction stores all of its records or none")
def partial_transaction(history):
    transactions = defaultdict(set)
    for call in history.calls:
        if call.round.write.method == "transaction":
            transactions[call.round, call.record.sender].add(call.record.id)

    for log in history.logs:
        ids = {stored.id for stored in log}
        for records in transactions.values():
            if records & ids and records - ids:
                yield f"of the records {sorted(records)}, only {sorted(records & ids)} are stored"


@promise("docs/guarantees.md#a-producer-is-replaced", "a producer stores nothing once another has claimed its name")
def not_fenced(history):
    for round in history.rounds if history.scenario.producer != "unnamed" else []:
        if any(_has_lost_its_claim(history, earlier, round) for earlier in round.earlier_rounds):
            yield from (f"{call} has got {call.ack} after a takeover" for call in round.calls if call.ack)


def _has_lost_its_claim(history, earlier, round):
    """Python and TypeScript claim a name with their first send, and a rollback can undo a takeover."""
    had_claimed = earlier.write.method == "send" and any(call.ack for call in earlier.calls)
    then, now = history.states[earlier.last_state], history.states[round.first_state]
    return had_claimed and now.takeovers > then.takeovers and history.states[round.last_state].log == then.log


# What the client reports


@promise("docs/go.md#errors", "a record has one result, and the outcome of an error is not-applied or unknown")
def invalid_result(history):
    for call in history.calls:
        if len(call.results) != 1 or call.error and call.error.outcome not in ("not-applied", "unknown"):
            yield f"{call} has got {call.results}"


@promise("openapi/clients/README.md#errors", "after the outcome not-applied, nothing is stored")
def stored_but_not_applied(history):
    locations = Locations(history)
    may_be_stored = {call.record.id for call in history.calls if _may_have_stored(call)}
    for call in history.calls:
        if call.record.id not in may_be_stored and locations.after(call):
            yield f"{call} is at {_list(locations.after(call))}, but has failed with {call.error}"


@promise("openapi/clients/README.md#store-one-record", "a duplicate was stored by an earlier attempt or caller")
def false_duplicate(history):
    if history.scenario.impatient:
        return  # such a client can give a request up although the proxy passes its response on

    for calls in _calls_by_record(history):
        for position, call in enumerate(calls):
            is_duplicate = call.round.write.method == "append" and call.ack and call.ack.duplicate
            has_lost_a_response = call.record.idempotency_key in call.round.traffic.unconfirmed_keys
            if is_duplicate and not has_lost_a_response and not any(map(_may_have_stored, calls[:position])):
                yield f"{call} has got {call.ack}, although it is new, and no response to it was lost"


def _may_have_stored(call):
    return call.ack or call.error.outcome == "unknown"


@promise("openapi/clients/README.md#store-one-record", "an append that repeats a stored one is a duplicate")
def missed_duplicate(history):
    for calls in _calls_by_record(history):
        acknowledged = [call for call in calls if call.round.write.method == "append" and call.ack]
        for earlier, call in pairwise(acknowledged):
            is_same_log = history.states[earlier.round.first_state].log == history.states[call.round.last_state].log
            if is_same_log and not call.ack.duplicate:
                yield f"{call} has got {call.ack} after {earlier.ack}"


@promise("docs/producers.md#what-a-failure-means", "a record fails only for a reason that the manual gives")
def needless_failure(history):
    for call in needless_failures(history):
        yield f"{call} has failed with {call.error}"


@promise("docs/producers.md#what-covers-which-write", "flushing and closing wait for every send")
def early_return(history):
    for call in history.calls:
        if call.round.write.then != "wait" and not call.was_awaited:
            yield f"{call.round.write.then} has returned before {call} had its result"


@promise("docs/go.md#resume-an-input", "an import closes without an error only if its whole input is stored")
def incomplete_import(history):
    for session in history.sessions if history.scenario.producer == "resuming" else []:
        if not session.close_error:
            yield from (f"close has hidden that {call} had got {call.error}" for call in session.calls if call.error)


@promise("openapi/clients/README.md#named-producers", "a producer that has stopped warns of that")
def silent_stop(history):
    for session in history.sessions:
        if not session.has_warned_of_stop():
            refused = [call for call in session.calls if call.error and call.error.stopped]
            yield from (f"{call} has got {call.error}, but no warning was logged" for call in refused)
