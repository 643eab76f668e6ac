"""What every worker must do when its server is slow, is down, restarts, or has gone back in time.

These scenarios set up their own faults, so they are not played through the slow line again. A lease or a delay of an
hour stands for "never": a worker that waits for it fails the scenario, however slow the machine is.
"""

import asyncio
import functools
import itertools
import json
import random
import signal

from scenarios import Handler, once_and_in_order, same, scenario

HOUR = 3600
IDLE_TIME = 5  # seconds without records after which a worker returns its partitions


def serial_and_concurrent(*also):
    """Adds a scenario twice. It gets the concurrency as its second argument."""

    def add(function):
        for prefix, concurrency in ("serial_", 1), ("", 8):
            play = functools.partial(function, concurrency=concurrency)
            play.__name__ = prefix + function.__name__
            scenario(*also, gateway=False, slow="never")(play)

    return add


async def one_in_each(s, partitions, key="a"):
    return [record for p in partitions for record in await s.append([key], p)]


async def settle(s, partitions):
    """Lets a worker catch up a few times, after which it probably holds all of these partitions."""
    for _ in range(3):
        await s.does(await one_in_each(s, partitions))
    await s.catches_up()


# Stops


async def worker_with_a_failing_record(s, line, concurrency):
    """Returns a worker that holds a partition, and has to renew its lease every second."""
    await s.create()
    worker = await s.start(Handler(failing=["bad"]), line, concurrency=concurrency, lease=3, retry_delay=HOUR)
    await s.begins(await s.append(["a", "bad"]))
    return worker


@serial_and_concurrent()
async def stop_returns_while_the_server_is_down(s, concurrency):
    worker = await worker_with_a_failing_record(s, None, concurrency)
    await s.kill_server()
    await asyncio.sleep(2)
    worker.signal(signal.SIGTERM)
    await s.until("the worker ends", worker.reading.done)


@serial_and_concurrent()
async def stop_returns_while_the_server_is_silent(s, concurrency):
    worker = await worker_with_a_failing_record(s, line := s.line(), concurrency)
    with line.stalled():
        await asyncio.sleep(2)
        worker.signal(signal.SIGTERM)
        await s.until("the worker ends", worker.reading.done)


# A disk that goes back in time


@serial_and_concurrent()
async def rollback_skips_no_new_record(s, concurrency):
    """The worker's lease is in the snapshot, but its last records are not, and new ones get their offsets.

    The first time, the worker waits for more records. The second time, it has yet to commit the lost one.
    """
    await s.create()
    await s.start(handler := Handler(held=["held"]), line := s.line(), concurrency=concurrency, lease=9)
    for key in "committed", "held":
        await settle(s, [0])
        await s.take_snapshot()
        await s.begins(await s.append([key]))
        if key == "committed":
            await s.catches_up()
        with line.stalled():
            await s.roll_back()
            new = await s.append([f"after-{key}"] * 3)
            if key == "held":
                handler.release()
        await s.catches_up()
        same(list(dict.fromkeys(call.record for call in s.calls if call.key == f"after-{key}")), new)


@scenario(gateway=False, slow="never")
async def rollback_loses_no_dead_letter(s):
    """The snapshot has the lease and both records. A slow call holds the position, so only a done range is lost."""
    slow, bad = Handler(held=["slow"]), Handler(held=["bad"], failing=["bad"])

    async def handle(call):
        await (bad if call.key == "bad" else slow)(call)

    await s.create()
    records = await s.append(["slow", "bad"])
    await s.start(handle, lease=HOUR, dead_letter_topic=s.dead, max_attempts=1)
    await s.begins(records)
    await s.take_snapshot()
    bad.release()
    await s.reaches("0 1")
    await s.roll_back()
    slow.release()
    await s.catches_up()
    same([letter["record"] for letter in await s.letters()], records[1:])


# A claim that arrives after the worker's own lease has expired


async def calls_around_a_late_claim(s, seek):
    """Loses all commits, and delays the second claim until the lease has expired. Returns the calls per record."""
    claims, expired, recovered = itertools.count(), asyncio.Event(), asyncio.Event()

    async def hold_later_claims(body):
        if b'"member"' in body and next(claims):
            await expired.wait()

    async def has_expired():
        return not await s.holders()

    await s.create()
    records = await s.append(["quick", "slow"])
    line = s.line(hold=hold_later_claims, loses=lambda body: b'"generation"' in body and not recovered.is_set())
    await s.start(handler := Handler(held=["slow"]), line, lease=3)
    await s.begins(records)
    await s.until("the lease has expired", has_expired)
    if seek:
        await s.seek(0)
    expired.set()
    await asyncio.sleep(1)  # lets the claim arrive before the next commit
    recovered.set()
    handler.release()
    await s.catches_up()
    return [s.attempts[record] for record in records]


@scenario(gateway=False, slow="never")
async def late_claim_repeats_no_call(s):
    same(await calls_around_a_late_claim(s, seek=False), [1, 1])


@scenario(gateway=False, slow="never")
async def late_claim_follows_a_seek(s):
    same(await calls_around_a_late_claim(s, seek=True), [2, 2])


# Leases that the worker itself has left behind


@serial_and_concurrent()
async def restart_leaves_no_partition_to_its_lease(s, concurrency):
    """During the second restart, the worker becomes idle and cannot return its partitions."""
    await s.create(partitions=6)
    await s.start(Handler(), concurrency=concurrency, lease=HOUR)
    for downtime in 1, IDLE_TIME + 2:
        await settle(s, range(6))
        by_holder = sorted(await s.partitions(), key=lambda partition: partition["holder"] or "")
        await s.restart_server(downtime)
        # A claim frees what its member held. The last name comes first here, as a worker would use it last.
        for partition in reversed(by_holder):
            await s.does(await s.append("a", partition["partition"]))
    await s.catches_up()
    once_and_in_order(s, s.keys)


@serial_and_concurrent()
async def lost_releases_leave_no_partition_to_its_lease(s, concurrency):
    members = set()

    def is_first_release(body):
        claim = json.loads(body or "{}")
        if claim.get("maxPartitions") != 0 or claim["member"] in members:
            return False
        members.add(claim["member"])
        return True

    async def holds_nothing():
        return not await s.holders()

    await s.create(partitions=4)
    await s.start(Handler(), s.line(loses=is_first_release), concurrency=concurrency, lease=HOUR)
    await settle(s, range(4))
    await s.until("the idle worker holds nothing", holds_nothing)


# Many partitions


async def storm_in_256_partitions(s, **options):
    """Two programs lose requests and responses, while they and the server are killed. No record may be skipped."""
    chance = random.Random(1)

    def lose_some_responses(data):
        return None if data.startswith(b"HTTP/") and chance.random() < 0.05 else data

    async def handle(_):
        if len(s.attempts) >= kill_after:
            await killed.wait()

    async def start(member):
        line = s.line(loses=lambda _: chance.random() < 0.05, change=lose_some_responses)
        # The lease is short, because a killed program's last claim may arrive after its successor has started.
        return await s.start(handle, line, member=member, lease=10, **options)

    await s.create(partitions=256)
    workers = {member: await start(member) for member in "ab"}
    for victim in "a", "server", "b":
        kill_after, killed = len(s.keys) + chance.randrange(30, 200), asyncio.Event()
        for first in range(0, 256, 64):
            await s.append_to_each(range(first, first + 64))
        await s.until("the round is under way", lambda enough=kill_after: len(s.attempts) >= enough)

        if victim == "server":
            await s.kill_server()
            await s.start_server()
        else:
            await workers[victim].kill()
            workers[victim] = await start(victim)
        killed.set()
    await s.catches_up()

    first_successes = list(dict.fromkeys(s.done()))
    same(sorted(first_successes, key=lambda record: record[0]), sorted(s.keys))


@scenario(gateway=False, slow="never")
async def storm_in_256_partitions_skips_no_record(s):
    await storm_in_256_partitions(s, concurrency=8)


@scenario(gateway=False, slow="never")
async def storm_in_256_partitions_stores_each_result_once(s):
    results = f"{s.topic}-results"
    await s.ask("PUT", f"/topics/{results}", {"partitions": 256})
    await storm_in_256_partitions(s, concurrency=1, results=results)

    page = await s.ask("GET", f"/topics/{results}/records?limit=10000")
    same(sorted(record["value"]["of"] for record in page["records"]), sorted(s.keys.values()))


# Slow writes


@serial_and_concurrent()
async def writes_that_take_a_third_of_the_lease_block_no_partition(s, concurrency):
    await s.create(partitions=2)
    await s.start(Handler(), s.line(delay=1.2), concurrency=concurrency, lease=3)
    await s.does(await one_in_each(s, range(2)))
    await asyncio.sleep(IDLE_TIME - 1)  # one renewal follows another
    await s.does(await one_in_each(s, range(2)))
    await s.reaches("2", "2")


@scenario(gateway=False, slow="never")
async def serial_worker_claims_beside_a_failing_record_and_steady_traffic(s):
    async def keep_busy():
        for p in itertools.cycle([1, 2, 3]):
            await s.append("a", p)
            await asyncio.sleep(0.08)

    await s.create(partitions=7)
    await s.start(Handler(failing=["bad"]), s.line(delay=0.3), concurrency=1, retry_delay=HOUR)
    await settle(s, range(4))
    s.background(keep_busy())
    await s.begins(await s.append(["bad"]))
    await asyncio.sleep(IDLE_TIME + 1)  # the claim that was waiting has ended
    await s.does(await one_in_each(s, [4, 5, 6]))


@scenario(gateway=False, slow="never")
async def serial_retries_that_are_slow_starve_no_partition(s):
    """One of the two failing records is always due, and each attempt outlasts the pages that wait."""
    slow, quick = Handler(takes=4.5, failing=["bad"]), Handler()

    async def handle(call):
        await (slow if call.key == "bad" else quick)(call)

    await s.create(partitions=3)
    await s.start(handle, s.line(delay=0.2), concurrency=1, retry_delay=0.001)
    await s.begins(await one_in_each(s, [0, 1], "bad"))
    [healthy] = await s.append("a", 2)
    before = len(s.calls)
    await s.until("it has had its turn", lambda: s.attempts[healthy] or len(s.calls) > before + 6)
    assert s.attempts[healthy], "seven retries have come before the healthy record"
