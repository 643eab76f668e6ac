"""Chooses the scenarios and the clients. The script `run` calls it.

    steps.py                            what a scenario consists of
    scenarios.py, random_scenarios.py   the scenarios
    runner.py, shrinker.py              play many of them, and shorten one that fails
    player.py                           plays one, with drivers.py, proxy.py and server_process.py
    oracle.py, reasons.py               judge its history (history.py)
"""

import argparse
import asyncio
import signal
import sys
import tempfile

from drivers import CLIENTS, command_for
from random_scenarios import random_scenario
from runner import Case, Runner
from scenarios import SCENARIOS
from steps import parse

GATE_SEEDS = range(24)


def random_cases(seeds, clients):
    for seed in seeds:
        # Python's two clients share nearly all of their code, so they take turns.
        for client in clients or ["go", "asyncio" if seed % 2 else "python", "typescript"]:
            yield Case(f"seed {seed}", random_scenario(seed), client)


def fixed_cases(scenarios, clients):
    return [Case(name, scenario, client) for name, scenario in scenarios.items() for client in clients or CLIENTS]


def choose_cases(options):
    clients = [word for word in options.words if word in CLIENTS]
    parts = [word for word in options.words if word not in CLIENTS]
    if options.scenario:
        return fixed_cases({"the given scenario": options.scenario}, clients)
    if options.seeds:
        return list(random_cases(options.seeds, clients))
    if parts:
        names = [name for name in SCENARIOS if any(part in name for part in parts)]
        return fixed_cases({name: SCENARIOS[name] for name in names}, clients)
    return [*fixed_cases(SCENARIOS, clients), *random_cases(GATE_SEEDS, clients)]


def seed_range(text):
    first, _, last = text.partition("-")
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise ValueError(text)
    return seeds


def main():
    parser = argparse.ArgumentParser(prog="run")
    parser.add_argument("words", nargs="*", help=f"any of {', '.join(CLIENTS)}, and parts of the names of scenarios")
    parser.add_argument("--seeds", type=seed_range, metavar="FIRST[-LAST]", help="play only these random scenarios")
    parser.add_argument("--scenario", type=parse, help="play only this scenario, as a failure has printed it")
    parser.add_argument("--times", type=int, default=1, help="how often to play each scenario")
    parser.add_argument("--jobs", type=int, default=8, help="how many scenarios run at once for each client")
    parser.add_argument("--trace", choices=["failures", "all"], help="print the requests and results of these")
    parser.add_argument("--shrink", type=float, default=120, metavar="SECONDS", help="the time to shorten a failure")
    options = parser.parse_intermixed_args()
    if not (cases := choose_cases(options) * options.times):
        parser.error("no scenario has such a name")

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers' folders are removed
    with tempfile.TemporaryDirectory() as folder:
        commands = {client: command_for(client, folder) for client in {case.client for case in cases}}
        return 0 if asyncio.run(Runner(commands, options).run(cases)) else 1


sys.exit(main())
