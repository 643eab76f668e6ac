"""Prints the records a second of one load, for speed.py: speed_turn.py LOAD ADDRESS TOPIC."""

import asyncio
import json
import sys
import threading
import time
from itertools import count
from uuid import uuid4

from oncelog import AsyncClient, Client

load, address, topic = sys.argv[1:]
RECORDS, TASKS = 100_000, 64
DISTANT = {"event_hooks": {"request": [lambda _: time.sleep(0.02)], "response": [lambda _: time.sleep(0.02)]}}


def event(n):
    return {"id": n, "type": "order.placed", "customer": "anna@example.com", "total": 17.5, "paid": True}


def rate(run):
    began = time.perf_counter()
    return run() / (time.perf_counter() - began)


def without_waiting(send, flush):
    def run(records=RECORDS):
        for n in range(records):
            send(event(n))
        flush()
        return records

    run(100)
    return rate(run)


def nobody_waits():
    with Client(address) as log:
        return without_waiting(lambda value: log.send(topic, value), log.flush)


def send_to(topics, **options):
    """Sends a record of 1 KiB to each topic in a list, and waits only at the end."""

    def run():
        with Client(address, **options) as log:
            for n, one in enumerate(topics):
                log.send(one, {"id": n, "text": "x" * 1000})
        return len(topics)

    return rate(run)


def confluent_kafka():
    from confluent_kafka import Producer
    from confluent_kafka.admin import AdminClient, NewTopic

    admin, name = AdminClient({"bootstrap.servers": address}), uuid4().hex
    admin.create_topics([NewTopic(name, 1)])[name].result()
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
    return without_waiting(lambda value: producer.produce(name, json.dumps(value)), producer.flush)


async def in_tasks(send):
    async def call(end):
        while time.perf_counter() < end:
            await send(event(next(sent)))

    for seconds in (0.2, 1.5):  # the first warms up
        began, sent = time.perf_counter(), count()
        await asyncio.gather(*(call(began + seconds) for _ in range(TASKS)))
    return next(sent) / (time.perf_counter() - began)


def tasks():
    log = AsyncClient(address)
    return asyncio.run(in_tasks(lambda value: log.send(topic, value)))


def redis_py():
    from redis.asyncio import Redis

    redis = Redis.from_url(address)
    return asyncio.run(in_tasks(lambda value: redis.xadd(topic, {"value": json.dumps(value)})))


def read():
    with Client(address) as log:
        return rate(lambda: sum(1 for _ in log.read(topic)))


def worker(kind, pause, **options):
    """The time includes the worker's start and its last commit."""
    log, stop, done = kind(address), threading.Event(), count(1)
    records = next(Client(address).read(topic, offset=-1)).offset + 1

    def handle(_):
        if pause:
            time.sleep(pause)
        if next(done) == records:
            stop.set()

    async def handle_in_task(_):
        if pause:
            await asyncio.sleep(pause)
        if next(done) == records:
            stop.set()

    def run():
        if kind is Client:
            log.work(topic, uuid4().hex, handle, stop=stop, **options)
        else:
            asyncio.run(log.work(topic, uuid4().hex, handle_in_task, stop=stop, **options))
        return records

    return rate(run)


LOADS = {
    "bulk": lambda: send_to([topic] * 20_000),
    "distant_bulk": lambda: send_to([topic] * 20_000, **DISTANT),
    "distant_streams": lambda: send_to([f"answer.{uuid4().hex}" for _ in range(200)], **DISTANT),
    "work_concurrently": lambda: worker(Client, 0, concurrency=16),
    "work": lambda: worker(Client, 0),
    "work_in_asyncio": lambda: worker(AsyncClient, 0),
    "slow_threads": lambda: worker(Client, 0.2, concurrency=64),
    "slow_tasks": lambda: worker(AsyncClient, 0.2, concurrency=64),
}
print((LOADS.get(load) or globals()[load])())
