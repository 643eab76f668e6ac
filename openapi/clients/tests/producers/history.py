"""What has happened in one scenario with one client. The oracle judges nothing else.

A history has no times, only an order, so a slow machine cannot change the verdict.
"""

import math
from dataclasses import dataclass, field
from typing import NamedTuple

from proxy import Traffic
from steps import Scenario, Write


class Record(NamedTuple):
    id: int  # rises in the order of sending
    sender: int
    topic: str
    key: str | None
    partition: int | None
    value: str  # the id, a colon, and padding

    @property
    def idempotency_key(self):
        return f"record {self.id}"


class Stored(NamedTuple):
    topic: str
    partition: int
    offset: int
    key: str | None
    value: str

    @property
    def id(self):
        return int(self.value.partition(":")[0])

    def __str__(self):
        return f"{self.topic}/{self.partition}/{self.offset}"


class Ack(NamedTuple):
    partition: int | None = None  # Go's transactions report no place
    offset: int | None = None
    duplicate: bool = False


class Error(NamedTuple):
    code: str
    outcome: str
    status: int
    message: str
    stopped: bool  # the client says that it has refused the record because of an earlier failure

    def __str__(self):
        return f"{self.code}, {self.outcome} ({self.message[:300]})"


class Topic(NamedTuple):
    exists: bool
    partitions: int  # of a missing topic: those that a write would create it with, or 0
    batch_bytes: float = math.inf


class State(NamedTuple):
    """The server and the proxy after a step."""

    topics: dict[str, Topic]
    body_limit: float  # of the proxy
    log: int  # the position of the current log in History.logs
    takeovers: int


@dataclass(eq=False)
class Call:
    """One record that was passed to the client.

    A resuming producer gets a record again in each session, and an append can repeat an earlier one.
    """

    record: Record
    round: Round
    results: list[Ack | Error] = field(default_factory=list)  # one, unless the client has a bug
    was_awaited: bool = False  # it had its result when the client's flush or close returned
    follows_creation: bool = False  # its sender has created the topic before this call, during the same write

    @property
    def ack(self):
        return next((result for result in self.results if isinstance(result, Ack)), None)

    @property
    def error(self):
        return next((result for result in self.results if isinstance(result, Error)), None)

    def __str__(self):
        return f"record {self.record.id}"


@dataclass(eq=False)
class Round:
    """One write of the scenario."""

    write: Write
    session: Session
    first_state: int  # positions in History.states
    last_state: int = 0
    calls: list[Call] = field(default_factory=list)
    traffic: Traffic = field(default_factory=Traffic)

    @property
    def failures(self):
        return [call for call in self.calls if call.error]

    @property
    def earlier_rounds(self):
        return self.session.rounds[: self.session.rounds.index(self)]


@dataclass(eq=False)
class Session:
    """One client object, from its creation until it is closed."""

    first_state: int
    rounds: list[Round] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    close_error: Error | None = None

    @property
    def calls(self):
        return [call for round in self.rounds for call in round.calls]

    def has_warned_of_stop(self):
        return any("has stopped" in warning for warning in self.warnings)


@dataclass
class History:
    scenario: Scenario
    client: str
    records: list[Record] = field(default_factory=list)  # by id
    sessions: list[Session] = field(default_factory=list)
    states: list[State] = field(default_factory=list)
    logs: list[list[Stored]] = field(default_factory=list)  # each one that a deletion or rollback ended, and the last
    trace: list[str] = field(default_factory=list)  # for people

    @property
    def rounds(self):
        return [round for session in self.sessions for round in session.rounds]

    @property
    def calls(self):
        return [call for session in self.sessions for call in session.calls]

    def states_during(self, round):
        return self.states[round.first_state : round.last_state + 1]

    def states_of_session_until(self, round):
        return self.states[round.session.first_state : round.last_state + 1]
