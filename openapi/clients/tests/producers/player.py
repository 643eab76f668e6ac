"""Plays one scenario with one client, and writes down its history."""

import asyncio
import contextlib
import json
import math
from dataclasses import replace

from history import Ack, Call, Error, Record, Round, Session, State
from proxy import Proxy
from server_process import Server
from stage import PATIENCE
from steps import LARGE_RECORD, Create, Delete, Expire, Grow, LimitBatch, LimitBody, RollBack, Snapshot, TakeOver, Write

PRODUCER_NAME = "importer"
IMPATIENT_TIMEOUT, PATIENT_TIMEOUT = 1, 0.75 * PATIENCE  # seconds
MAX_TRIES_TO_COMBINE = 10


class Hang(Exception):
    """A step has not ended."""


async def play(history, driver):
    scenario = history.scenario
    flags = [f"--auto-create-topics={scenario.auto_create}", f"--quota-requests={scenario.quota}"]
    async with Server(*flags) as server, Proxy(server, history.trace.append) as proxy:
        await server.start()
        await proxy.listen()
        await Player(history, driver, server, proxy).play()


async def is_proxy_overloaded():
    """Pauses, and tells whether the event loop lags so much that an impatient client may get no response in time."""
    pause, loop = 0.1, asyncio.get_running_loop()
    began = loop.time()
    await asyncio.sleep(pause)
    return loop.time() - began > 1.5 * pause


class Player:
    def __init__(self, history, driver, server, proxy):
        self.history, self.driver, self.server, self.proxy = history, driver, server, proxy
        self.scenario = history.scenario
        self.topics = [f"topic{n}" for n in range(self.scenario.topics)]
        self.calls, self.takeovers = [], 0
        self.timeout = IMPATIENT_TIMEOUT if self.scenario.impatient else PATIENT_TIMEOUT  # of the next client
        self.has_failed = asyncio.Event()  # a record of the current write

    @property
    def session(self):
        return self.history.sessions[-1]

    @property
    def state(self):
        return self.history.states[-1]

    async def play(self):
        await self.within_patience("starting", self.begin())
        for step in self.scenario.steps:
            await self.within_patience(repr(step), self.write(step) if isinstance(step, Write) else self.operate(step))
        await self.within_patience("recovering", self.recover())
        await self.within_patience("closing", self.end())

    async def within_patience(self, what, work):
        self.history.trace.append(what)
        try:
            await asyncio.wait_for(work, PATIENCE)
        except TimeoutError:
            raise Hang(f"{what} has not ended within {PATIENCE:.0f} s") from None

    async def begin(self):
        await self.observe()
        if self.scenario.partitions:
            await self.operate(Create(self.scenario.partitions))
        await self.open()

    async def recover(self):
        """Whatever has happened, the client must store records again, unless it says that it has stopped."""
        await self.operate(Create(self.scenario.partitions or self.scenario.auto_create or 1))
        self.timeout = PATIENT_TIMEOUT  # on a busy machine, one impatient client after another could stop

        overloaded_rounds = 0
        while failures := (await self.write(Write(records=8))).failures:
            overloaded_rounds += await is_proxy_overloaded()
            is_too_impatient = self.scenario.impatient and overloaded_rounds >= 10
            if self.scenario.producer != "unnamed" or any(call.error.stopped for call in failures) or is_too_impatient:
                await self.close()
                await self.open()

    async def end(self):
        await self.close()
        async with self.proxy.paused():
            await self.end_log()

    # The client

    async def open(self):
        name = "" if self.scenario.producer == "unnamed" else PRODUCER_NAME
        resume = self.scenario.producer == "resuming"
        options = {"url": self.proxy.url, "name": name, "resume": resume, "timeout": self.timeout}

        self.history.sessions.append(Session(first_state=len(self.history.states) - 1))
        while error := await self.command("open", **options):
            assert self.scenario.impatient, f"there is no client: {error}"  # Go claims its name at once

        if resume and self.history.records:
            await self.play_round(Write(len(self.history.records)), self.history.records)

    async def close(self):
        self.session.close_error = await self.command("close")
        await self.await_warning_of_stop()

    async def await_warning_of_stop(self):
        """A client logs in the background, so its warning can follow the failures."""
        if any(call.error and call.error.stopped for call in self.session.calls):
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self.listen_until(self.session.has_warned_of_stop), PATIENCE / 2)

    async def command(self, do, **arguments):
        """Returns the command's error, if it has one."""
        self.driver.tell(do, **arguments)
        while "done" not in (line := await self.driver.hear()):
            self.take_note(line)
        return Error(**line["error"]) if line.get("error") else None

    async def listen_until(self, condition):
        while not condition():
            self.take_note(await self.driver.hear())

    def take_note(self, line):
        if "warning" in line:
            self.session.warnings.append(line["warning"])
            self.history.trace.append(f"  warning: {line['warning'].strip()[:300]}")
            return

        call = self.calls[line["call"]]
        call.results.append(Error(**line["error"]) if line.get("error") else Ack(**line["ack"]))
        self.history.trace.append(f"  {call}: {call.results[-1]}")
        if call.error:
            self.has_failed.set()

    # Writes

    async def write(self, write):
        if write.target == "combined":
            await self.start_combining(write)

        round = await self.play_round(write, self.new_records(write))
        if write.then == "close":
            await self.await_warning_of_stop()
            await self.open()
        return round

    async def start_combining(self, write):
        """A client combines batches only once it has probed that route, and not for a while after a failure."""
        warm_up = Write(write.records, write.method, write.routing)
        if write.method == "append":
            warm_up = replace(warm_up, records=min(write.records, 72), senders=min(write.senders, 24))

        for _ in range(MAX_TRIES_TO_COMBINE):
            round = await self.play_round(warm_up, self.new_records(warm_up))
            if round.traffic.combined or round.failures:
                return
            await asyncio.sleep(0.15)

    def new_records(self, write):
        """A position in `repeats` gets an earlier append again, as long as there are any."""
        appended = [call.record.id for call in self.calls if call.round.write.method == "append"]
        repeatable = list(dict.fromkeys(appended))

        records = []
        for position in range(write.records):
            if position in write.repeats and repeatable:
                record = self.history.records[repeatable.pop(0)]
            else:
                record = self.new_record(write, position, id=len(self.history.records))
                self.history.records.append(record)
            records.append(record._replace(sender=position * write.senders // write.records))
        return records

    def new_record(self, write, position, id):
        """The topics take turns, and so do the keys or partitions of each."""
        turn, topic = id // len(self.topics), self.topics[id % len(self.topics)]
        return Record(
            id=id,
            sender=0,
            topic=topic,
            key={"keys": f"clé {turn % 97}", "one key": "anna"}.get(write.routing),
            partition=turn % (self.state.topics[topic].partitions or 1) if write.routing == "partitions" else None,
            value=f"{id}:".ljust(LARGE_RECORD if position in write.large else write.size, "x"),
        )

    async def play_round(self, write, records):
        round = Round(write, self.session, first_state=len(self.history.states) - 1)
        round.calls = [Call(record, round) for record in records]
        self.session.rounds.append(round)

        self.has_failed.clear()
        self.proxy.begin_faults(write)
        round.traffic = self.proxy.traffic
        with _running(self.send(round)) as sending:
            await self.interfere(write, sending)
            await sending
        await self.proxy.end_faults()

        await self.observe()
        round.last_state = len(self.history.states) - 1
        return round

    async def send(self, round):
        """Returns when each record has its result."""
        write = round.write
        options = {"method": write.method, "then": write.then, "close_after": write.close_after}
        error = await self.command("write", senders=self.senders(round), **options)
        if write.then == "close":
            self.session.close_error = error

        for call in round.calls:
            call.was_awaited = bool(call.results)
        for call in round.calls:
            await self.listen_until(lambda call=call: call.results)

    def senders(self, round):
        """Returns the records of a round as a driver takes them."""
        senders, write = {}, round.write
        wave_length = math.ceil(write.records / write.senders / write.waves)
        for position, call in enumerate(round.calls):
            records = senders.setdefault(call.record.sender, [])
            begins_a_later_wave = records and len(records) % wave_length == 0
            creates_topics = write.creates and len(records) == wave_length
            call.follows_creation = bool(write.creates) and len(records) >= wave_length
            instructions = {
                "call": len(self.calls),
                "idempotency_key": call.record.idempotency_key,
                "pause": write.pause if begins_a_later_wave else 0,
                "cancel": write.cancel_after if position in write.cancelled else 0,
                "create": self.requests_to_create(write.creates) if creates_topics else [],
            }
            records.append(call.record._asdict() | instructions)
            self.calls.append(call)
        return list(senders.values())

    def requests_to_create(self, partitions):
        """They bypass the client and the proxy, as those of another program would."""
        body = json.dumps(self.topic_settings(partitions))
        return [{"url": f"http://127.0.0.1:{self.server.port}/topics/{name}", "body": body} for name in self.topics]

    def topic_settings(self, partitions):
        return {"partitions": partitions, "maxBatchBytes": self.scenario.batch_bytes}

    async def interfere(self, write, sending):
        """Makes the operator's changes during a write, and ends its outage."""
        if write.meanwhile:
            await _either(sending, self.proxy.faults_used_up.wait())
            await self.operate(*write.meanwhile)
        if write.outage:
            end = self.has_failed.wait() if self.scenario.impatient else asyncio.sleep(write.outage_seconds)
            await _either(sending, end)
            await self.proxy.end_faults()

    # The operator

    async def operate(self, *steps):
        async with self.proxy.paused():
            await self.observe()  # a delayed request may just have created a topic
            for step in steps:
                await self.change(step)
                await self.observe()
                self.history.trace.append(f"  after {step}: {self.state}")

    async def change(self, step):
        existing = {name: topic for name, topic in self.state.topics.items() if topic.exists}
        match step:
            case Expire(one_in):
                await self.server.expire_unnamed_producers(one_in)
            case TakeOver():
                await self.server.ask("PUT", f"/producers/{PRODUCER_NAME}")
                self.takeovers += 1
            case LimitBody(limit):
                self.proxy.body_limit = limit
            case LimitBatch(limit):
                for name in existing:
                    await self.server.ask("PATCH", f"/topics/{name}", {"maxBatchBytes": limit})
            case Grow(more):
                for name, topic in existing.items():
                    await self.server.ask("PATCH", f"/topics/{name}", {"partitions": topic.partitions + more})
            case Create(partitions):
                for name in set(self.topics) - set(existing):
                    await self.server.ask("PUT", f"/topics/{name}", self.topic_settings(partitions))
            case Delete() if existing:
                await self.end_log()
                for name in existing:
                    await self.server.ask("DELETE", f"/topics/{name}")
            case Snapshot():
                await self.server.take_snapshot()
            case RollBack() if self.server.has_snapshot():
                await self.end_log()
                await self.server.roll_back()

    async def observe(self):
        """Asks the server, because a write can create a topic, and a rollback can undo any change."""
        topics = {name: await self.server.describe(name, self.scenario.auto_create) for name in self.topics}
        self.history.states.append(State(topics, self.proxy.body_limit, len(self.history.logs), self.takeovers))

    async def end_log(self):
        self.history.logs.append([stored for name in self.topics for stored in await self.server.read(name)])


@contextlib.contextmanager
def _running(coroutine):
    """Runs a coroutine in the background, but not beyond the end of the block."""
    task = asyncio.create_task(coroutine)
    try:
        yield task
    finally:
        task.cancel()


async def _either(task, coroutine):
    with _running(coroutine) as other:
        await asyncio.wait([task, other], return_when=asyncio.FIRST_COMPLETED)
