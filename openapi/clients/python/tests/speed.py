"""Compares this client with that of release 0.7, which it takes from git, in records a second.

    speed.py [PATTERN [KAFKA]]

PATTERN selects loads by name. With a broker, as peers/run passes it, confluent-kafka and redis-py take part.
Each turn is a run of speed_turn.py.
"""

import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

from faults import Server

from oncelog import Client

RELEASE, ROUNDS = "ea1f1ef", 5
HERE = Path(__file__).resolve().parent
pattern, kafka = [*sys.argv[1:], "", ""][:2]


def turn(side, load, address, topic):
    source = Path(folder, "openapi/clients/python/src") if side == "0.7" else HERE.parent / "src"
    command = [sys.executable, HERE / "speed_turn.py", load, address, topic]
    return float(subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(source)}))


def compare(name, load, records=0, peer=None, release=True, rounds=ROUNDS):
    """Lets the sides take turns, and prints how this client compares with each other one."""
    if not re.search(pattern, name):
        return
    with Client(server.url) as log:
        topic = log.create_topic(uuid4().hex)["name"]
        for n in range(records):
            log.send(topic, {"n": n}, key=f"key {n % 1000}")
    sides = {"this": (load, server.url)} | ({"0.7": (load, server.url)} if release else {})
    if peer and kafka:
        sides[peer] = (peer.replace("-", "_"), kafka if "kafka" in peer else redis)
    rates = {side: [] for side in sides}
    for _ in range(rounds):
        for side, how in sides.items():
            rates[side].append(turn(side, *how, topic))
    ours = rates.pop("this")
    line = f"python, {name}: {statistics.median(ours):,.0f}/s"
    for side, theirs in rates.items():
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        line += f"; {side} {statistics.median(theirs):,.0f}/s, {statistics.median(ratios):.2f} ×"
        line += f" ({min(ratios):.2f} to {max(ratios):.2f})"
    print(line, flush=True)


def start_redis():
    """Redis syncs before it answers, as oncelog does."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    flags = ["--bind", "127.0.0.1", "--port", port, "--dir", folder, "--appendonly", "yes", "--appendfsync", "always"]
    program = endings.enter_context(subprocess.Popen(["redis-server", *flags, "--save", ""], stdout=subprocess.PIPE))
    endings.callback(program.kill)
    assert any(b"Ready to accept" in line for line in program.stdout)
    return f"redis://127.0.0.1:{port}"


with ExitStack() as endings:
    folder = endings.enter_context(tempfile.TemporaryDirectory())
    archive = subprocess.check_output(["git", "archive", RELEASE, "openapi/clients/python/src"], cwd=HERE.parents[3])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    endings.callback((server := Server("--stream-prefix", "answer.")).close)
    redis = kafka and start_redis()
    compare("nobody waits", "nobody_waits", peer="confluent-kafka")
    compare("64 tasks", "tasks", peer="redis-py")
    compare("bulk of 1 KiB", "bulk")
    compare("bulk of 1 KiB, 40 ms away", "distant_bulk", rounds=1)
    compare("new streams, 40 ms away", "distant_streams", rounds=1)
    compare("read", "read", records=100_000)
    compare("worker", "work", records=100_000)
    compare("worker in asyncio", "work_in_asyncio", records=100_000)
    compare("worker with concurrency 16", "work_concurrently", records=20_000)
    compare("concurrency 64 at 200 ms, threads", "slow_threads", records=3_200, release=False, rounds=1)
    compare("concurrency 64 at 200 ms, tasks", "slow_tasks", records=3_200, release=False, rounds=1)
