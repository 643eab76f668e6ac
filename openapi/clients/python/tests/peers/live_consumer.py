"""Python's consumer for `.ci/peers live`. cmd/benchmarks/live_consumer.go describes how it is run."""

import json
import os
import sys
import threading
import time
from collections import deque

from confluent_kafka import Consumer, KafkaException

from oncelog import Client

library, address, topic, kind, handler_ms = sys.argv[1:]
handler_seconds = int(handler_ms) / 1000
arrivals = deque()


def handle(text):
    value = json.loads(text)
    arrivals.append({"number": value["number"], "latencyMs": 1000 * time.time() - value["sentMs"]})
    if handler_seconds:
        time.sleep(handler_seconds)


def transform(record, tx):
    handle(record.value)
    tx.send(f"{topic}-results", record.value)


def consume_from_oncelog():
    log = Client(address)
    if kind == "transform":
        log.transform(topic, "live", transform)
        return

    options = {"serial": {}, "concurrent": {"concurrency": 32}}[kind]
    log.work(topic, "live", lambda record: handle(record.value), **options)


def consume_from_kafka():
    consumer = Consumer({"bootstrap.servers": address, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])

    while True:
        message = consumer.poll()
        if message.error():
            raise KafkaException(message.error())
        handle(message.value())


def report_on_request():
    for _ in sys.stdin:
        print(json.dumps([arrivals.popleft() for _ in range(len(arrivals))]), flush=True)
    os._exit(0)  # the main thread is still consuming


threading.Thread(target=report_on_request, daemon=True).start()
{"oncelog": consume_from_oncelog, "kafka": consume_from_kafka}[library]()
