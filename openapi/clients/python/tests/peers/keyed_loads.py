"""Python's load generator for `.ci/peers`. cmd/benchmarks/partitions.go describes how it is run."""

import asyncio
import json
import statistics
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from queue import SimpleQueue
from time import perf_counter
from uuid import uuid4

from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from oncelog import AsyncClient, Client

CALLERS = 64
BULK_RECORDS = 10_000  # between two flushes
STORED_RECORDS = 30_000  # for a reader or a worker

library, address, topic, partitions, load = sys.argv[1:]
is_append = load.startswith("append-")
numbers, latencies, loop = count(), [], asyncio.new_event_loop()


def next_record():
    n = next(numbers)
    return str(n), {"id": n, "type": "order.placed", "customer": "anna@example.com", "total": 17.5, "paid": True}


class Oncelog:
    def __init__(self):
        self.log, self.async_log = Client(address), AsyncClient(address)
        self.log.create_topic(topic, partitions=int(partitions))

    async def send_and_wait(self):
        key, value = next_record()
        if is_append:
            await self.async_log.append(topic, value, key=key, idempotency_key=key)
        else:
            await self.async_log.send(topic, value, key=key)

    def send_and_block(self):
        key, value = next_record()
        if is_append:
            self.log.append(topic, value, key=key, idempotency_key=key)
        else:
            self.log.send(topic, value, key=key).result()

    def send_bulk(self, records):
        for _ in range(records):
            key, value = next_record()
            self.log.send(topic, value, key=key)
        self.log.flush()

    def close(self):
        self.log.delete_topic(topic)


class Kafka:
    def __init__(self):
        self.admin = AdminClient({"bootstrap.servers": address})
        self.admin.create_topics([NewTopic(topic, int(partitions))])[topic].result()
        linger = {"linger.ms": 0} if is_append else {}
        self.producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, **linger})

        self.closed = threading.Event()
        self.poller = threading.Thread(target=self.deliver_callbacks, daemon=True)
        self.poller.start()

    def deliver_callbacks(self):
        while load != "bulk" and not self.closed.is_set():
            self.producer.poll(0.1)

    async def send_and_wait(self):
        (key, value), result = next_record(), loop.create_future()

        def on_delivery(error, _):
            loop.call_soon_threadsafe(result.set_result, error)

        self.producer.produce(topic, json.dumps(value), key, on_delivery=on_delivery)
        if error := await result:
            raise KafkaException(error)

    def send_and_block(self):
        (key, value), result = next_record(), SimpleQueue()
        self.producer.produce(topic, json.dumps(value), key, on_delivery=lambda error, _: result.put(error))
        if error := result.get():
            raise KafkaException(error)

    def send_bulk(self, records):
        for _ in range(records):
            key, value = next_record()
            self.producer.produce(topic, json.dumps(value), key)
        self.producer.flush()

    def close(self):
        self.closed.set()
        self.poller.join()
        self.admin.delete_topics([topic])[topic].result()


async def send_timed(due):
    await client.send_and_wait()
    latencies.append(perf_counter() - due)


async def waiting(end):
    async def call():
        while (now := perf_counter()) < end:
            await send_timed(now)

    await asyncio.gather(*(call() for _ in range(CALLERS)))
    return len(latencies)


def waiting_in_threads(end, threads):
    def call(_):
        while (now := perf_counter()) < end:
            client.send_and_block()
            latencies.append(perf_counter() - now)

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(call, range(threads)))
    return len(latencies)


async def paced(end, per_second):
    sends, due = [], perf_counter()
    while due < end:
        await asyncio.sleep(due - perf_counter())
        sends.append(asyncio.create_task(send_timed(due)))
        due += 1 / per_second
    return len(await asyncio.gather(*sends))


def bulk(end):
    records = 0
    while perf_counter() < end:
        client.send_bulk(BULK_RECORDS)
        records += BULK_RECORDS
    return records


def reader(end):
    records = 0
    while perf_counter() < end:
        records += sum(1 for _ in client.log.read_topic(topic))
    return records


def worker(end):
    stop, handled = threading.Event(), count(1)

    def handle(_):
        if next(handled) == STORED_RECORDS or perf_counter() > end:
            stop.set()

    client.log.work(topic, uuid4().hex, handle, stop=stop)
    return next(handled) - 1


# Each load runs until a time, and returns how many records it has handled.
LOADS = {
    "waiting": lambda end: loop.run_until_complete(waiting(end)),
    "paced-300": lambda end: loop.run_until_complete(paced(end, 300)),
    "bulk": bulk,
    "reader": reader,
    "worker": worker,
}
for method in ("append", "send"):
    LOADS[f"{method}-64"] = LOADS["waiting"]
    LOADS[f"{method}-threads-1"] = lambda end: waiting_in_threads(end, 1)
    LOADS[f"{method}-threads-16"] = lambda end: waiting_in_threads(end, 16)

client = {"oncelog": Oncelog, "kafka": Kafka}[library]()
if load in ("reader", "worker"):
    client.send_bulk(STORED_RECORDS)

for seconds in sys.stdin:
    latencies.clear()
    began = perf_counter()
    rate = LOADS[load](began + float(seconds)) / (perf_counter() - began)
    print(json.dumps({"rate": rate, "latencyMs": 1000 * statistics.median(latencies or [0])}), flush=True)
client.close()
