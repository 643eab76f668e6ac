"""Runs the programs driver.go, driver.py and driver.mjs, each of which calls one client and has no logic of its own.

A driver reads one JSON command from each line, and writes {"done": true, "error": ERROR or null} when it has ended:

    {"do": "open", "url", "name", "resume", "timeout"}   creates a client; the timeout is in seconds
    {"do": "write", "method", "senders", "then", "close_after"}   all but `senders` are as in steps.Write
    {"do": "close"}

Each sender is a list of records, which one thread, goroutine or task writes in order. A record has `call`, `topic`,
`key`, `partition`, `value`, and these fields:

    idempotency_key   for an append
    pause             the seconds to wait before it
    create            the `url` and `body` of each PUT request to make before it, without the client
    cancel            the seconds after which Go and asyncio cancel its append, or 0

At any time, a driver may write these lines:

    {"call": NUMBER, "ack": ACK}       history.py has the fields of ACK and ERROR
    {"call": NUMBER, "error": ERROR}
    {"warning": TEXT}
"""

import asyncio
import contextlib
import json
import subprocess
import sys
from asyncio.subprocess import PIPE
from pathlib import Path

from stage import kill

HERE = Path(__file__).resolve().parent
CLIENTS = ["go", "python", "asyncio", "typescript"]


def command_for(client, folder):
    if client == "go":
        subprocess.run(["go", "build", "-o", f"{folder}/driver", "driver.go"], cwd=HERE, check=True)
    return {
        "go": [f"{folder}/driver"],
        "python": [sys.executable, HERE / "driver.py"],
        "asyncio": [sys.executable, HERE / "driver.py", "--asyncio"],
        "typescript": ["node", HERE / "driver.mjs"],
    }[client]


class Driver:
    def __init__(self, process):
        self._process = process

    def tell(self, do, **arguments):
        self._process.stdin.write(json.dumps({"do": do, **arguments}).encode() + b"\n")

    async def hear(self):
        line = await self._process.stdout.readline()
        assert line, "the driver has ended"
        return json.loads(line)

    async def kill(self):
        if self._process.returncode is None:
            kill(self._process)
        await self._process.communicate()


class DriverPool:
    """Lends drivers to one scenario after another, because starting one costs more than most scenarios do."""

    def __init__(self, command):
        self._command, self._idle = command, []

    @contextlib.asynccontextmanager
    async def lend(self):
        driver = self._idle.pop() if self._idle else await self._start()
        try:
            yield driver
        except BaseException:
            await driver.kill()  # its client may still be sending
            raise
        self._idle.append(driver)

    async def _start(self):
        return Driver(await asyncio.create_subprocess_exec(*self._command, stdin=PIPE, stdout=PIPE))

    async def close(self):
        await asyncio.gather(*(driver.kill() for driver in self._idle))
