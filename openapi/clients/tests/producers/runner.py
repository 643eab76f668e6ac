"""Plays scenarios side by side, each with a server of its own, and prints what has failed."""

import asyncio
import shlex
import textwrap
import time
import traceback
from collections import Counter, defaultdict
from typing import NamedTuple

from drivers import DriverPool
from history import History
from oracle import Violation, judge
from player import Hang, play
from shrinker import shrink
from steps import Scenario, Write

COMMAND = "bash openapi/clients/tests/producers/run"
MAX_FAILURES = 10  # after which the other cases are skipped, because each may take minutes to hang
MIN_WRITES_TO_EXPECT_COMBINING = 3  # a single one may miss that route on a busy machine
TRACE_LINES = 60  # of the shortest failure


class Case(NamedTuple):
    name: str
    scenario: Scenario
    client: str


class Result(NamedTuple):
    history: History
    violations: list[Violation]


class Runner:
    def __init__(self, commands, options):
        self.options = options
        self.pools = {client: DriverPool(command) for client, command in commands.items()}
        self.failures, self.passed, self.totals = [], 0, defaultdict(Counter)

    async def run(self, cases):
        """Returns whether all have passed."""
        began = time.monotonic()
        try:
            await self.check_all(cases)
            if self.failures and self.options.shrink:
                await self.explain(min(self.failures, key=lambda failure: len(repr(failure.history.scenario))))
        finally:
            await asyncio.gather(*(pool.close() for pool in self.pools.values()))

        for client, totals in sorted(self.totals.items()):
            print(f"{client}: {', '.join(f'{count} {what}' for what, count in totals.items())}")
        print(f"{self.passed} of {len(cases)} scenarios passed ({time.monotonic() - began:.0f} s)")
        return self.passed == len(cases) and self.has_reached_combining(cases)

    def has_reached_combining(self, cases):
        """A write that is meant for combined requests meets no fault if the client makes none, and would pass."""
        for client, totals in self.totals.items():
            steps = [step for case in cases if case.client == client for step in case.scenario.steps]
            methods = Counter(step.method for step in steps if isinstance(step, Write) and step.target == "combined")
            for method, kind in ("send", "combined requests"), ("append", "shared requests"):
                if methods[method] >= MIN_WRITES_TO_EXPECT_COMBINING and not totals[kind]:
                    print(f"FAIL  {client} has made no {kind} in {methods[method]} writes that were meant for them")
                    return False
        return True

    async def check_all(self, cases):
        queues = [iter([case for case in cases if case.client == client]) for client in self.pools]
        jobs = [self.check_each(queue) for queue in queues for _ in range(self.options.jobs)]

        # All jobs end before an error is raised, because asyncio can hang at exit if a process is still starting.
        for error in filter(None, await asyncio.gather(*jobs, return_exceptions=True)):
            raise error

    async def check_each(self, queue):
        while len(self.failures) < MAX_FAILURES and (case := next(queue, None)):
            self.report(case, await self.play(case.scenario, case.client))

    async def play(self, scenario, client):
        history = History(scenario, client)
        try:
            async with self.pools[client].lend() as driver:
                await play(history, driver)
            return Result(history, judge(history))
        except Hang as hang:
            return Result(history, [Violation("hang", str(hang))])
        except Exception:
            return Result(history, [Violation("crash", traceback.format_exc())])

    def report(self, case, result):
        self.totals[case.client].update(totals_of(result.history))
        if result.violations:
            self.failures.append(result)
            repeat = f"To repeat it: {COMMAND} {case.client} {case.name.replace('seed ', '--seeds ')}"
            hints = [] if self.options.scenario else [repeat]
            print(f"FAIL  {case.client} {case.name}\n{indent([*result.violations, *hints])}", flush=True)
        else:
            self.passed += 1

        if self.options.trace == "all" or self.options.trace == "failures" and result.violations:
            print(f"The trace of {case.client} {case.name}:\n{indent([case.scenario, *result.history.trace])}")

    async def explain(self, failure):
        """Prints the shortest scenario that has the same kind of violation."""
        client, kind = failure.history.client, failure.violations[0].kind
        results = {repr(failure.history.scenario): failure}

        async def fails(scenario):
            result = results[repr(scenario)] = await self.play(scenario, client)
            return any(violation.kind == kind for violation in result.violations)

        print(f'\nSearching for a shorter scenario in which {client} fails with "{kind}".', flush=True)
        shortest = repr(await shrink(failure.history.scenario, fails, self.options.jobs, self.options.shrink))

        history, violations = results[shortest]
        print(f"The end of the shortest one's trace:\n{indent(history.trace[-TRACE_LINES:])}")
        print(f"The shortest one:\n{indent([shortest, *violations])}")
        print(f"To repeat it:\n{COMMAND} {client} --times 10 --scenario {shlex.quote(shortest)}\n")


def totals_of(history):
    """Counts what shows that the scenarios still reach the clients' rarer paths."""
    calls = history.calls
    return {
        "scenarios": 1,
        "records": len(calls),
        "duplicates": sum(bool(call.ack and call.ack.duplicate) for call in calls),
        "errors": sum(bool(call.error) for call in calls),
        "combined requests": sum(round.traffic.combined - round.traffic.shared for round in history.rounds),
        "shared requests": sum(round.traffic.shared for round in history.rounds),
        "cancelled": sum(bool(call.error and call.error.code == "canceled") for call in calls),
    }


def indent(items):
    return textwrap.indent("\n".join(map(str, items)), " " * 8)
