"""Mistakes in a program or its deployment that a worker puts right."""

import asyncio
import json

from failures import copies_of, output_topic, start_copying
from scenarios import Handler, same, scenario


async def crash_loses_no_unawaited_send(s, kind):
    """The first program's sends never reach the server, so it must commit nothing."""
    is_held = asyncio.Event()

    async def hold_sends(body):
        if b"unawaited" in body:
            is_held.set()
            await asyncio.Event().wait()

    await s.create()
    await s.ask("PUT", f"/topics/{output_topic(s, 'unawaited')}", {"partitions": 1})
    records = await s.append(["unawaited"] * 5)

    worker = await start_copying(s, kind, s.line(hold=hold_sends))
    await s.until("a send is held", is_held.is_set)
    await asyncio.sleep(1)  # a worker that did not wait would commit meanwhile
    await worker.kill()
    same(await s.positions(), ["0"])

    await start_copying(s, kind)
    await s.catches_up()
    same(len(await copies_of(s, "unawaited")), len(records))


@scenario("asyncio", slow="never")
async def crash_loses_no_unawaited_send_serial(s):
    await crash_loses_no_unawaited_send(s, "serial")


@scenario("asyncio", slow="never")
async def crash_loses_no_unawaited_send_concurrent(s):
    await crash_loses_no_unawaited_send(s, "concurrent")


@scenario()
async def two_programs_with_one_member_claim_under_different_names(s):
    """A claim ends the leases of its name. The second program ends those of the first only once, when it starts."""

    async def start_twin(names):
        async def note_name(body):
            if b'"member"' in body and (claim := json.loads(body)).get("maxPartitions") != 0:
                names.add(claim["member"])

        await s.start(Handler(takes=0.02), s.line(hold=note_name), concurrency=1, member="twin", max_records=10)
        await s.until("the program has claimed", lambda: names)

    await s.create()
    await start_twin(first := set())
    await start_twin(second := set())
    await s.append(range(100))
    await s.catches_up()

    same(first & second, set())


@scenario()
async def restart_with_fewer_workers_gets_all_partitions_back(s):
    await s.create(partitions=3)
    options = {"concurrency": 1, "member": "one", "lease": 3600}
    worker = await s.start(Handler(held="012"), workers=3, **options)
    for partition in range(3):
        await s.begins(await s.append([partition], partition))
    await worker.kill()

    await s.start(Handler(), **options)
    await s.reaches("1", "1", "1")
