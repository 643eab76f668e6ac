"""The parts of a scenario: its settings, the client's writes, and what an operator does to the server.

A scenario prints as the Python expression that builds it, so a failure can be pasted into scenarios.py.
"""

import json
from dataclasses import MISSING, dataclass, field, fields

LARGE_RECORD = 3000  # bytes; more than any size limit that a scenario lowers

part = dataclass(frozen=True, repr=False)


class Part:
    def defaults(self):
        """Returns the default of each field that has one."""
        values = {f.name: f.default if f.default_factory is MISSING else f.default_factory() for f in fields(self)}
        return {name: value for name, value in values.items() if value is not MISSING}

    def __repr__(self):
        defaults, arguments = self.defaults(), []
        for name, value in vars(self).items():
            if name not in defaults:
                arguments.append(_literal(value))
            elif value != defaults[name]:
                arguments.append(f"{name}={_literal(value)}")
        return f"{type(self).__name__}({', '.join(arguments)})"


def _literal(value):
    """Like repr, but with double quotes, so that a shell command can have the result in single ones."""
    if isinstance(value, list):
        return f"[{', '.join(map(_literal, value))}]"
    return json.dumps(value) if isinstance(value, str) else repr(value)


@part
class Scenario(Part):
    steps: list
    producer: str = "unnamed"  # or "named", or "resuming", which sends its whole input again with each new client
    impatient: bool = False  # the client gives a record up after a second; otherwise it outlasts every fault
    topics: int = 1  # they have the same settings, and an operator's step changes them all
    partitions: int = 1  # 0 if the topics are missing at first
    batch_bytes: int = 1 << 20  # the topics' maxBatchBytes; if it is small, several batches are in flight
    auto_create: int = 0  # the server's --auto-create-topics
    quota: int = 0  # the server's --quota-requests


@part
class Write(Part):
    """The client writes some records. The step ends when each has its outcome, and its faults end with it."""

    records: int = 1
    method: str = "send"  # or "append", or "transaction", of which each sender makes one
    routing: str = "keys"  # or "one key", "partitions" or "none"
    size: int = 10  # bytes of each value
    large: list = field(default_factory=list)  # the positions of the records that have LARGE_RECORD bytes instead
    repeats: list = field(default_factory=list)  # the positions of the appends that repeat one of an earlier write
    senders: int = 1  # threads, goroutines or tasks that share the records
    waves: int = 1  # each sender divides its records into this many parts
    pause: float = 0.05  # seconds between two waves
    creates: int = 0  # if set, each sender creates the topics with so many partitions before its second wave
    then: str = "wait"  # or "flush", or "close", after which a new client takes over
    cancelled: list = field(default_factory=list)  # the positions of the appends that their callers cancel, if they can
    cancel_after: float = 0.002  # seconds from the start of such a call
    close_after: float = 0  # if set, the client is closed after so many seconds, while its senders still append

    target: str = "writes"  # the requests that meet the faults; proxy.py has the choices, also for the next two
    faults: list = field(default_factory=list)  # one for each request, in the order of their arrival
    outage: str = ""  # the fault of all other requests, until an impatient client has given a record up
    outage_seconds: float = 0.5  # how long it lasts for any other client, whose deadline is far longer
    meanwhile: list = field(default_factory=list)  # an operator's steps, for which requests wait after the last fault


@part
class Expire(Part):
    """Lets the producers without a name expire, as if they had been idle for a week."""

    one_in: int = 1  # of each producer's partitions


@part
class TakeOver(Part):
    """Claims the producer's name for another program."""


@part
class LimitBody(Part):
    """Makes the proxy refuse larger requests."""

    bytes: int


@part
class LimitBatch(Part):
    """Lowers the topics' maxBatchBytes."""

    bytes: int


@part
class Grow(Part):
    """Adds partitions to the topics."""

    more_partitions: int


@part
class Delete(Part):
    """Deletes the topics."""


@part
class Create(Part):
    """Creates the topics that are missing."""

    partitions: int


@part
class Snapshot(Part):
    """Copies the server's disk."""


@part
class RollBack(Part):
    """Starts the server on the latest snapshot, if there is one."""


def parse(text):
    """Returns the scenario that has printed as this text."""
    return eval(text, {kind.__name__: kind for kind in Part.__subclasses__()})
