"""What a scenario has: a server with a topic, programs that work on it, and a record of their calls.

The handler is the scenario's own, so the programs hold no logic and a call can be held for as long as a scenario likes.
A program gets the URL, the topic and its options as JSON. With the option `results`, it is a transactional worker that
copies each value to that topic, in whose name "{key}" stands for the record's key. With `padding` too, each result is
instead the key, followed by that many spaces.

With `writer`, a call that succeeds then copies its record with a second client, and fails if that write does. The
record's key says how: with "send", with "append", or else in a transaction. The option has the `topic`, and that
client's `url` and producer `name`, which may be null. The key "unawaited" is a send for which the call does not wait.
TypeScript makes that with the worker's own client.

With `changes_records`, a call changes its record before it fails.

A program writes these lines:

    ready                                  from now on, SIGTERM stops it cleanly
    call NUMBER PARTITION OFFSET [KEY]     the call lasts until the program reads "NUMBER ok" or "NUMBER fail"
    trimmed RECORDS
    lost                                   it has reported a lost lease
"""

import asyncio
import contextlib
import json
import os
import re
import shutil
import signal
import sys
import tempfile
import time
from asyncio.subprocess import PIPE
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

sys.path.insert(0, str(Path(__file__).parents[2] / "python" / "tests"))

from line import Line
from ports import reserved_port

# Seconds for what takes a few. A scenario is built so that a wrong worker would take much longer, or for ever.
PATIENCE = float(os.environ.get("ONCELOG_TEST_PATIENCE", 120))
SLOW_WRITE = 0.3  # seconds

# Scenarios use Python's names of the options, and seconds. These are the names and units of the others.
MILLISECONDS, NANOSECONDS = 10**3, 10**9
SPELLINGS = {
    "go": {"start": "From", "lease": ("Lease", NANOSECONDS), "retry_delay": ("RetryDelay", NANOSECONDS)},
    "typescript": {"start": "from", "lease": ("leaseMs", MILLISECONDS), "retry_delay": ("retryDelayMs", MILLISECONDS)},
    "push": {"start": "from", "lease": None, "retry_delay": None},
}


def spelled(kind, options):
    if kind not in SPELLINGS:
        return options
    result = {}
    for name, value in options.items():
        match SPELLINGS[kind].get(name, re.sub("_(.)", lambda found: found[1].upper(), name)):
            case (spelling, unit):
                result[spelling] = round(value * unit)
            case str(spelling):
                result[spelling] = value
    return result


class Refusal(Exception):
    """A handler raises it to fail an attempt."""


@dataclass(eq=False)
class Call:
    program: Program
    partition: int
    offset: int
    key: str | None
    attempt: int  # 1 for the record's first call in the scenario
    outcome: str | None = None  # "ok" or "fail", once the handler has ended

    @property
    def record(self):
        return self.partition, self.offset


class Program:
    """A worker or a push. No call may begin beside another with its key, or beyond the concurrency."""

    def __init__(self, stage, handler, places):
        self.stage, self.handler, self.places = stage, handler, places
        self.under_way = set()

    def begin(self, partition, offset, key):
        stage = self.stage
        stage.attempts[partition, offset] += 1
        call = Call(self, partition, offset, key, stage.attempts[partition, offset])
        if key and any((other.partition, other.key) == (partition, key) for other in self.under_way):
            stage.faults.append(f"two calls with the key {key} were under way at once")
        if len(self.under_way) >= self.places:
            stage.faults.append(f"more than {self.places} calls were under way at once")
        if stage.slow and not stage.calls:
            stage.background(stage.restart_server(downtime=1))
        stage.calls.append(call)
        self.under_way.add(call)
        return call

    async def finish(self, call):
        try:
            await self.handler(call)
            call.outcome = "ok"
        except Refusal:
            call.outcome = "fail"
        self.under_way.remove(call)


class Worker(Program):
    async def start(self, url, options):
        stage, self.trimmed, self.lost, self.tasks, self.log = self.stage, 0, 0, [], self.stage.new_log("worker")
        command = [*stage.command, url, stage.topic, json.dumps(options)]
        self.process = await stage.spawn(command, self.log, stdin=PIPE, stdout=PIPE)
        assert await self.process.stdout.readline() == b"ready\n", "the worker has not started"
        self.reading = stage.background(self.read())
        stage.workers.add(self)

    async def read(self):
        async for line in self.process.stdout:
            match line.decode().split():
                case ["call", number, partition, offset, *key]:
                    call = self.begin(int(partition), int(offset), key[0] if key else None)
                    self.tasks.append(self.stage.background(self.answer(number, call)))
                case ["trimmed", records]:
                    self.trimmed += int(records)
                case ["lost"]:
                    self.lost += 1
        for task in self.tasks:
            task.cancel()
        await self.process.wait()

    async def answer(self, number, call):
        await self.finish(call)
        if not self.process.stdin.is_closing():
            self.process.stdin.write(f"{number} {call.outcome}\n".encode())

    def logged_letters(self):
        """Returns the line of the log for each record that is said to have become a dead letter, sorted by record."""
        lines = [line for line in self.log.read_text().splitlines() if "has become a dead letter" in line]
        origin = re.compile(rf"{self.stage.topic}/(\d+)/(\d+)")
        return sorted((tuple(map(int, origin.search(line).groups())), line) for line in lines)

    def may_end(self):
        self.stage.workers.discard(self)

    def signal(self, number):
        self.may_end()
        self.process.send_signal(number)

    async def ends(self, status=0):
        self.may_end()
        await self.stage.until("the worker ends", self.reading.done)
        assert self.process.returncode == status, f"the worker has ended with {self.process.returncode}"

    async def stop(self):
        self.signal(signal.SIGTERM)
        await self.ends()

    async def kill(self):
        self.signal(signal.SIGKILL)
        await self.ends(-signal.SIGKILL)


class Push(Program):
    async def start(self, _, options):
        url = await self.stage.listen(self.receive)
        settings = {"url": url, "timeoutMs": 300_000, "maxDelayMs": 1000, **options}
        await self.stage.ask("PUT", f"{self.stage.consumer}/push", settings)

    async def receive(self, reader, writer):
        while True:
            lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")[1:]
            headers = {name.lower(): value.strip() for name, value in (line.split(":", 1) for line in lines)}
            await reader.readexactly(int(headers["content-length"]))
            partition, offset = int(headers["oncelog-partition"]), int(headers["oncelog-offset"])
            await self.finish(call := self.begin(partition, offset, headers.get("oncelog-key")))
            writer.write(b"HTTP/1.1 %d -\r\nContent-Length: 0\r\n\r\n" % (200 if call.outcome == "ok" else 500))


class Stage(contextlib.AsyncExitStack):
    """If it is `slow`, all workers have a slow line, and the server restarts when the first call begins."""

    def __init__(self, kind, command, brokers, slow):
        super().__init__()
        self.kind, self.command, self.brokers, self.slow = kind, command, brokers, slow
        self.server_in_use = asyncio.Lock()  # keeps a restart apart from the scenario's own requests
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.topic = f"work-{uuid4().hex}"  # gateways share their brokers
        self.dead, self.path = f"{self.topic}-dead", f"/topics/{self.topic}"
        self.consumer = f"{self.path}/consumers/c"
        self.port, self.logs, self.tasks, self.faults = 0, [], set(), []
        self.workers = set()  # those that must not end
        self.keys, self.calls, self.attempts = {}, [], Counter()  # a record is its partition and offset
        self.callback(lambda: [task.cancel() for task in self.tasks])

    # Processes and connections

    def new_log(self, name):
        self.logs.append(self.folder / f"{name} {len(self.logs)}")
        return self.logs[-1]

    async def spawn(self, command, log, **pipes):
        with log.open("wb") as file:
            process = await asyncio.create_subprocess_exec(*command, stderr=file, **pipes)
        self.push_async_callback(process.wait)
        self.callback(lambda: process.returncode is None and kill(process))
        return process

    def background(self, coroutine):
        def ended(task):
            self.tasks.remove(task)
            if not task.cancelled() and task.exception():
                self.faults.append(repr(task.exception()))

        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(ended)
        return task

    async def listen(self, serve):
        async def connection(reader, writer):
            with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
                await serve(reader, writer)

        listener = await asyncio.start_server(lambda *ends: self.background(connection(*ends)), "127.0.0.1", 0)
        self.callback(listener.close)
        return f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"

    def line(self, **faults):
        """Returns a line to the server, for `start`."""
        return Line(self.port, **{"delay": SLOW_WRITE if self.slow else 0, **faults})

    # The server

    async def start_server(self):
        """After a kill, it starts on the same port."""
        file = self.folder / "url"
        file.unlink(missing_ok=True)
        store = ["--kafka", self.brokers] if self.brokers else ["--data", self.folder / "data"]
        self.port = self.port or self.enter_context(reserved_port())
        flags = ["--listen", f"127.0.0.1:{self.port}", "--listen-file", file]
        flags += ["--push-allow", "127.0.0.1/32", "--log-level", "error"]
        self.server = await self.spawn([os.environ["ONCELOG_BINARY"], "serve", *store, *flags], self.new_log("server"))
        await self.until("the server listens", lambda: file.exists() or self.server.returncode is not None)
        assert self.server.returncode is None, "the server has not started"

    async def kill_server(self):
        async with self.server_in_use:
            self.server.kill()
            await self.server.wait()

    async def restart_server(self, downtime):
        """Stops the server cleanly, as an upgrade does."""
        async with self.server_in_use:
            self.server.terminate()
            await self.server.wait()
            await asyncio.sleep(downtime)
            await self.start_server()

    async def take_snapshot(self):
        """Copies the disk of the running server."""
        self.server.send_signal(signal.SIGSTOP)
        await asyncio.to_thread(os.waitid, os.P_PID, self.server.pid, os.WSTOPPED)
        await asyncio.to_thread(shutil.copytree, self.folder / "data", self.folder / "snapshot", dirs_exist_ok=True)
        self.server.send_signal(signal.SIGCONT)

    async def roll_back(self):
        """Starts the server on the snapshot. The files keep their inodes, so it cannot tell that they are copies."""
        await self.kill_server()
        await asyncio.to_thread(shutil.copytree, self.folder / "snapshot", self.folder / "data", dirs_exist_ok=True)
        await self.start_server()

    async def ask(self, method, path, body=None):
        """Repeats a request while the server cannot take it. The consumer's description is empty until it exists."""
        content = b"" if body is None else json.dumps(body).encode()
        head = f"{method} {path} HTTP/1.0\r\nHost: 127.0.0.1:{self.port}\r\nContent-Type: application/json\r\n"
        if path.endswith(("/batches", "/transactions")):
            head += f"Idempotency-Key: {uuid4().hex}\r\n"
        for _ in range(int(PATIENCE * 2)):
            async with self.server_in_use:
                reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
                with contextlib.closing(writer):
                    writer.write(f"{head}Content-Length: {len(content)}\r\n\r\n".encode() + content)
                    headers, _, text = (await reader.read()).partition(b"\r\n\r\n")
            status, answer = int(headers.split()[1]), json.loads(text or "{}")
            # A busy broker may not yet know the topic that it has just created.
            too_early = self.brokers and answer.get("code") == "unknown-topic"
            if status < 300 or not (answer.get("retryable") or too_early):
                break
            await asyncio.sleep(0.5)
        if (method, path, status) == ("GET", self.consumer, 404):
            return {"partitions": []}
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    async def create(self, partitions=1):
        await self.ask("PUT", self.path, {"partitions": partitions})
        await self.ask("PUT", f"/topics/{self.dead}", {"partitions": 1})

    async def append(self, keys, partition=0):
        """Appends a record for each key, and returns them. A key may be None."""
        keys, records = [key if key is None else str(key) for key in keys], []
        for start in range(0, len(keys), 5000):
            some = keys[start : start + 5000]
            body = {"records": [{"value": {"of": key}} | ({"key": key} if key else {}) for key in some]}
            first = (await self.ask("POST", f"{self.path}/partitions/{partition}/batches", body))["baseOffset"]
            records += [(partition, first + n) for n in range(len(some))]
        self.keys.update(zip(records, keys, strict=True))
        return records

    async def append_to_each(self, partitions):
        """Appends a record to each of up to 100 partitions, with one write. Its key is its partition's number."""
        appends = [
            {"topic": self.topic, "partition": p, "records": [{"key": str(p), "value": {"of": str(p)}}]}
            for p in partitions
        ]
        for stored in (await self.ask("POST", "/transactions", {"appends": appends}))["appends"]:
            self.keys[stored["partition"], stored["baseOffset"]] = str(stored["partition"])

    async def erase(self, records):
        await self.ask("POST", f"{self.path}/partitions/0/erase", {"offsets": [offset for _, offset in records]})

    async def seek(self, offset):
        await self.ask("PUT", f"{self.consumer}/partitions/0", {"nextOffset": offset})

    async def partitions(self):
        return (await self.ask("GET", self.consumer))["partitions"]

    async def holders(self):
        return [partition["holder"] for partition in await self.partitions() if partition["holder"]]

    async def positions(self):
        """Returns each partition's position and ranges, such as "1 3-5"."""
        return [f"{p['nextOffset']} {p.get('done', '')}".strip() for p in await self.partitions()]

    async def letters(self, at_least=0):
        """Returns the dead letters, each with its headers as a dictionary and the record that it came from."""

        async def read():
            letters[:] = (await self.ask("GET", f"/topics/{self.dead}/partitions/0/records?limit=10000"))["records"]
            return len(letters) >= at_least  # Kafka shows a transaction a moment later

        letters = []
        await self.until(f"there are {at_least} letters", read)
        for letter in letters:
            letter["headers"] = {header["name"]: header["value"] for header in letter["headers"]}
            topic, partition, offset = letter["headers"]["oncelog-origin"].split("/")
            assert topic == self.topic, f"a letter is from {topic}"
            letter["record"] = int(partition), int(offset)
        return letters

    # Programs and their calls

    async def start(self, handler, line=None, url=None, **options):
        """Starts a worker or a push. Go's worker retries only if it is given one of the options for that."""
        options = {"concurrency": 16, "retry_delay": 1, **options}
        places = options["concurrency"] * options.get("workers", 1)
        program = (Push if self.kind == "push" else Worker)(self, handler, places)
        if self.slow and not line:
            line = self.line()
        url = await self.listen(line.serve) if line else url or f"http://127.0.0.1:{self.port}"
        await program.start(url, spelled(self.kind, options))
        return program

    def begun(self):
        return [call.record for call in self.calls]

    def done(self):
        return [call.record for call in self.calls if call.outcome == "ok"]

    def check(self):
        assert not self.faults, self.faults[0]
        assert not any(worker.reading.done() for worker in self.workers), "a worker has ended"

    async def until(self, what, condition):
        """Waits for a condition, which may be a coroutine that asks the server.

        Each record that reaches a handler for the first time renews the deadline, because a loaded machine can
        take minutes for a backlog.
        """
        deadline, pause, begun = time.monotonic() + PATIENCE, 0.02, len(self.attempts)
        while not (await result if asyncio.iscoroutine(result := condition()) else result):
            self.check()
            if len(self.attempts) > begun:
                deadline, begun = time.monotonic() + PATIENCE, len(self.attempts)
            assert time.monotonic() < deadline, f"waited {PATIENCE:.0f} s in vain until {what}"
            await asyncio.sleep(pause := min(pause * 1.3, 0.3))

    async def begins(self, records):
        await self.until(f"{brief(records)} have begun", lambda: all(self.attempts[record] for record in records))

    async def does(self, records):
        await self.until(f"{brief(records)} are done", lambda: set(records) <= set(self.done()))

    async def reaches(self, *positions):
        async def reached():
            return await self.positions() == list(positions)

        await self.until(f"the positions are {brief(positions)}", reached)

    async def catches_up(self):
        async def no_lag():
            return (partitions := await self.partitions()) and not any(p["lag"] for p in partitions)

        await self.until("there is no lag", no_lag)

    def describe(self):
        """Says what has happened, for a scenario that has failed."""
        last = " ".join(f"{call.partition}/{call.offset}:{call.outcome or 'begun'}" for call in self.calls[-12:])
        lines = [f"{len(self.calls)} calls, {len(self.done())} done; the last: {last}"]
        for log in self.logs:
            lines += [f"{log.name}: {line[:300]}" for line in log.read_text(errors="replace").splitlines()[-4:]]
        return "\n".join(lines)


def kill(process):
    with contextlib.suppress(ProcessLookupError):
        os.kill(process.pid, signal.SIGKILL)


def brief(items):
    return f"{items[0]} to {items[-1]}" if len(items) > 4 else str(list(items))[:200]
