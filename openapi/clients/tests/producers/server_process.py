"""The real server of one scenario, and the requests that its operator makes."""

import asyncio
import contextlib
import json
import os
import shutil
import tempfile
from pathlib import Path

from history import Stored, Topic
from messages import Request, exchange
from ports import reserved_port
from stage import kill

# Many servers run at once, and idle threads and garbage collections would take much of their processor time.
_ENVIRONMENT = {**os.environ, "GOMAXPROCS": "1", "GOGC": "400"}


def _memory_disk():
    """Returns a folder in memory, where a killed server loses nothing either, or None for the usual temporary one.

    A container's /dev/shm is too small for the disk space that each server keeps free.
    """
    has_room = os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 2 << 30
    return "/dev/shm" if has_room and "TMPDIR" not in os.environ else None


class Server(contextlib.AsyncExitStack):
    def __init__(self, *flags):
        super().__init__()
        self.port = self.enter_context(reserved_port())
        self._folder = Path(self.enter_context(tempfile.TemporaryDirectory(dir=_memory_disk())))
        self._data, self._snapshot = self._folder / "data", self._folder / "snapshot"
        self._flags, self._process, self._restarting = flags, None, asyncio.Lock()
        self.push_async_callback(self._kill)

    # The process

    async def start(self):
        file = self._folder / "url"
        file.unlink(missing_ok=True)
        command = [os.environ["ONCELOG_BINARY"], "serve", "--data", self._data, *self._flags]
        command += ["--listen", f"127.0.0.1:{self.port}", "--listen-file", file]
        with (self._folder / "log").open("wb") as log:
            self._process = await asyncio.create_subprocess_exec(*command, stderr=log, env=_ENVIRONMENT)

        while not file.exists():
            assert self._process.returncode is None, f"the server has ended: {(self._folder / 'log').read_text()}"
            await asyncio.sleep(0.02)

    async def _kill(self):
        if self._process and self._process.returncode is None:
            kill(self._process)
            await self._process.wait()

    @contextlib.asynccontextmanager
    async def _killed(self):
        async with self._restarting:
            await self._kill()
            yield
            await self.start()

    async def crash(self):
        async with self._killed():
            pass

    async def take_snapshot(self):
        async with self._killed():
            shutil.rmtree(self._snapshot, ignore_errors=True)
            shutil.copytree(self._data, self._snapshot)

    def has_snapshot(self):
        return self._snapshot.exists()

    async def roll_back(self):
        """The files keep their inodes, so the server cannot tell that they are copies."""
        async with self._killed():
            shutil.copytree(self._snapshot, self._data, dirs_exist_ok=True)

    # Requests

    async def ask(self, method, path, body=None):
        """Repeats a request while the server cannot take it. The response is a success or a 404."""
        content = b"" if body is None else json.dumps(body).encode()
        headers = f"Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: {len(content)}\r\n\r\n"
        while True:
            async with self._restarting:
                response = await exchange(self.port, Request(method, path, headers.encode(), content))
            if response.status < 300 or response.status == 404:
                return response

            assert json.loads(response.body)["retryable"], f"{method} {path}: {response.body}"
            await asyncio.sleep(0.05)

    async def describe(self, topic, auto_create):
        response = await self.ask("GET", f"/topics/{topic}")
        if response.status == 404:
            is_paused = b"Auto-Create: paused" in response.headers
            return Topic(exists=False, partitions=0 if is_paused else auto_create)

        settings = json.loads(response.body)
        return Topic(exists=True, partitions=settings["partitions"], batch_bytes=settings["maxBatchBytes"])

    async def read(self, topic):
        """Returns the records of a topic, with those of each partition in order."""
        response = await self.ask("GET", f"/topics/{topic}/export.ndjson")
        rows = [] if response.status == 404 else map(json.loads, response.body.splitlines())
        return [Stored(topic, row["partition"], row["offset"], row.get("key"), row["valueText"]) for row in rows]

    async def expire_unnamed_producers(self, one_in=1):
        for producer in json.loads((await self.ask("GET", "/producers?limit=1000")).body)["items"]:
            if not producer.get("name"):
                await self._expire(producer["pid"], one_in)

    async def _expire(self, pid, one_in):
        states = json.loads((await self.ask("GET", f"/producers/{pid}")).body).get("partitions", [])
        for state in states[::one_in]:
            await self.ask("DELETE", f"/topics/{state['topic']}/partitions/{state['partition']}/producers/{pid}")
