"""Plays the scenarios side by side, each with a server of its own. The script `run` calls it."""

import argparse
import asyncio
import os
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import broken_replicas  # noqa: F401 (it adds its scenarios)
import failures  # noqa: F401 (it adds its scenarios)
import mistakes  # noqa: F401 (it adds its scenarios)
import outages  # noqa: F401 (it adds its scenarios)
import shared_commits  # noqa: F401 (it adds its scenarios)
import traefik  # noqa: F401 (it adds its scenarios)
from scenarios import SCENARIOS, WORKERS
from stage import PATIENCE, Stage

HERE = Path(__file__).resolve().parent
KINDS = ["go", "python", "asyncio", "typescript", "push"]
SCENARIO_MODULES = ["scenarios", "outages", "shared_commits", "failures", "mistakes", "broken_replicas", "traefik"]
SLOW = "/slow"  # ends the name of a scenario that is played on a slow stage


def command(kind, folder):
    if kind == "go":
        subprocess.run(["go", "build", "-o", f"{folder}/worker", "worker.go"], cwd=HERE, check=True)
    return {
        "go": [f"{folder}/worker"],
        "python": [sys.executable, HERE / "worker.py"],
        "asyncio": [sys.executable, HERE / "worker.py", "--asyncio"],
        "typescript": ["node", HERE / "worker.mjs"],
    }.get(kind)


async def play(name, stage, jobs):
    """Prints the result, and returns whether the scenario has passed."""
    async with jobs, stage:
        began = time.monotonic()
        try:
            await stage.start_server()
            await asyncio.wait_for(SCENARIOS[name.removesuffix(SLOW)].play(stage), 6 * PATIENCE)
            stage.check()
        except Exception as error:
            frames = [(Path(at.filename).name, at.lineno) for at in traceback.extract_tb(error.__traceback__)]
            places = [f"{file}:{line}" for file, line in frames if file.removesuffix(".py") in SCENARIO_MODULES]
            story = f"{error!r} at {', '.join(places)}\n{stage.describe()}".replace("\n", "\n        ")
            print(f"FAIL  {stage.kind} {name}\n        {story}", flush=True)
            return False
        print(f"ok    {stage.kind} {name} ({time.monotonic() - began:.0f} s)", flush=True)
        return True


async def play_all(plays, commands, given):
    jobs = asyncio.Semaphore(given.jobs)
    stages = [(name, Stage(kind, commands[kind], given.kafka, name.endswith(SLOW))) for name, kind in plays]
    return await asyncio.gather(*(play(name, stage, jobs) for name, stage in stages))


def all_plays(given):
    """Yields names and kinds. The longest scenarios are at the end of the list, so it begins there."""
    for name, scenario in reversed(SCENARIOS.items()):
        if scenario.traefik != given.traefik:
            continue
        if scenario.on_gateway or not given.kafka:
            yield from ((name, kind) for kind in scenario.kinds)
        if not given.kafka and (scenario.slow == "always" or (given.all and scenario.slow != "never")):
            yield from ((name + SLOW, kind) for kind in WORKERS)


def main():
    parser = argparse.ArgumentParser(prog="run")
    parser.add_argument("words", nargs="*", help=f"any of {', '.join(KINDS)}, and parts of the names of scenarios")
    parser.add_argument("--kafka", metavar="BROKERS", help="use gateways in front of these brokers")
    parser.add_argument("--traefik", action="store_true", help="play only those that need the program traefik")
    parser.add_argument("--all", action="store_true", help="play all scenarios through the slow line, not just some")
    parser.add_argument("--jobs", type=int, default=16, help="how many scenarios run at once")
    parser.add_argument("--list", action="store_true", help="only print the scenarios")
    given = parser.parse_args()
    kinds = [word for word in given.words if word in KINDS] or KINDS
    parts = [word for word in given.words if word not in KINDS] or [""]
    if given.kafka:  # every gateway on these brokers would take part in a push, and asyncio sends nothing of its own
        kinds = [kind for kind in kinds if kind not in ("push", "asyncio")]
    plays = [(name, kind) for name, kind in all_plays(given) if kind in kinds and any(part in name for part in parts)]
    if unknown := [part for part in parts if not any(part in name for name, _ in plays)]:
        parser.error(f'no scenario for {", ".join(kinds)} has "{unknown[0]}" in its name')
    if given.list:
        print("\n".join(f"{kind} {name}" for name, kind in reversed(plays)))
        return 0
    os.environ["PYTHONPATH"] = str(HERE.parents[1] / "python" / "src")
    with tempfile.TemporaryDirectory() as folder:
        commands = {kind: command(kind, folder) for kind in kinds}
        passed = asyncio.run(play_all(plays, commands, given))
    print(f"{sum(passed)} of {len(passed)} scenarios passed")
    return 0 if all(passed) else 1


sys.exit(main())
