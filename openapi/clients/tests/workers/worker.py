"""The Python worker of the scenarios. stage.py describes its arguments and its lines. --asyncio may come first."""

import asyncio
import itertools
import json
import logging
import os
import re
import signal
import sys
import threading
from concurrent.futures import Future

from oncelog import AsyncClient, Client

url, topic, options = *sys.argv[-3:-1], json.loads(sys.argv[-1])
results, padding = options.pop("results", None), options.pop("padding", 0)
writer, changes_records = options.pop("writer", None), options.pop("changes_records", False)
writer_client = writer and Client(writer["url"] or url, producer=writer["name"])
numbers, waiting, stop = itertools.count(), {}, threading.Event()


def say(line):
    os.write(1, f"{line}\n".encode())


def report(line):
    """The client tells of trimmed records and lost leases in its log."""
    if trimmed := re.search(r"retention has deleted (\d+) record", line.getMessage()):
        say(f"trimmed {trimmed[1]}")
    if "may come again" in line.getMessage():
        say("lost")
    return not line.exc_info


def read_outcomes():
    for line in open(0, closefd=False):  # Python cannot exit while a thread holds the lock of sys.stdin
        number, word = line.split()
        if word == "ok":
            waiting.pop(number).set_result(None)
        else:
            waiting.pop(number).set_exception(RuntimeError("the scenario refuses it"))
    os._exit(1)


def begin(record):
    number = str(next(numbers))
    outcome = waiting[number] = Future()
    say(f"call {number} {record.partition} {record.offset} {record.key or ''}")
    return outcome


def write(record):
    copy = {"topic": writer["topic"].format(key=record.key), "value": record.value, "headers": record.headers}
    if record.key == "send":
        writer_client.send(**copy).result()
    elif record.key == "unawaited":
        writer_client.send(**copy)
    elif record.key == "append":
        writer_client.append(**copy, idempotency_key=str(record.offset))
    else:
        with writer_client.transaction() as tx:
            tx.send(**copy)


def handle(record):
    outcome = begin(record)
    if outcome.exception() and changes_records:
        record.value.clear()
        record.headers.clear()
    outcome.result()
    if writer:
        write(record)


async def handle_in_task(record):
    await asyncio.wrap_future(begin(record))
    if writer:
        await asyncio.to_thread(write, record)


def copy_to_results(record, tx):
    handle(record)
    value = record.key + " " * padding if padding else record.value
    tx.send(results.format(key=record.key), value, headers=record.headers)


async def work_in_loop():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)  # a plain handler may not wake the loop
    await AsyncClient(url).work(topic, "c", handle_in_task, stop=stop, **options)


logging.getLogger("oncelog").addFilter(report)
signal.signal(signal.SIGTERM, lambda *_: stop.set())
threading.Thread(target=read_outcomes, daemon=True).start()
say("ready")
if "--asyncio" in sys.argv:
    asyncio.run(work_in_loop())
elif results:
    Client(url).transform(topic, "c", copy_to_results, stop=stop, **options)
else:
    Client(url).work(topic, "c", handle, stop=stop, **options)
