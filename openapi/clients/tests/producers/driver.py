"""Calls Python's Client for the scenarios, or AsyncClient with --asyncio. drivers.py describes the protocol."""

import asyncio
import json
import logging
import os
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from oncelog import AsyncClient, Client, Error
from oncelog._blame import ClientClosed

_output = threading.Lock()
_direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

CLOSED = Error("closed", "the client is closed", "not-applied")
CANCELLED = Error("canceled", "the task was cancelled", "unknown")


def say(**line):
    with _output:
        print(json.dumps(line), flush=True)


class Warnings(logging.Handler):
    def emit(self, record):
        say(warning=record.getMessage())


def describe(error):
    status = error.problem.get("status", 0)
    stopped = error.code == "stopped"
    return {"code": error.code, "outcome": error.outcome, "status": status, "message": str(error), "stopped": stopped}


def report(record, result):
    if isinstance(result, Error):
        say(call=record["call"], error=describe(result))
    else:
        say(call=record["call"], ack=result._asdict())


def report_future(record, future):
    report(record, future.exception() or future.result())


def arguments(record):
    return {name: record[name] for name in ("topic", "value", "key", "partition")}


def create_topics(record):
    for request in record["create"]:
        body, headers = request["body"].encode(), {"Content-Type": "application/json"}
        _direct.open(urllib.request.Request(request["url"], body, headers, method="PUT")).close()


def client_options(name, resume, timeout):
    # The URL is http://, and loading the certificates would take longer than most scenarios do.
    return {"producer": name or None, "resume": resume, "give_up_after": timeout, "verify": False}


class ThreadDriver:
    def open(self, url, **options):
        self.client = Client(url, **client_options(**options))

    def close(self):
        self.client.close()

    def write(self, method, senders, then, close_after):
        # The client settles a future in another way if it has a callback, so only some writes add theirs at once.
        self.unwatched = None if then == "wait" else []
        with ThreadPoolExecutor(len(senders)) as threads:
            results = threads.map(getattr(self, method), senders)
            if close_after:
                time.sleep(close_after)
                self.close()
            list(results)

        try:
            if then != "wait":
                getattr(self.client, then)()
        finally:
            for record, future in self.unwatched or []:
                future.add_done_callback(partial(report_future, record))

    def send(self, records):
        for record in self.paced(records):
            try:
                future = self.client.send(**arguments(record))
            except Error as error:
                report(record, error)
                continue

            if self.unwatched is None:
                future.add_done_callback(partial(report_future, record))
            else:
                self.unwatched.append((record, future))

    def append(self, records):
        for record in self.paced(records):
            try:
                report(record, self.client.append(**arguments(record), idempotency_key=record["idempotency_key"]))
            except Error as error:
                report(record, error)
            except ClientClosed:
                report(record, CLOSED)

    def transaction(self, records):
        try:
            with self.client.transaction() as tx:
                for record in records:
                    tx.send(**arguments(record))
            results = tx.acks
        except Error as error:
            results = [error] * len(records)

        for record, result in zip(records, results, strict=True):
            report(record, result)

    def paced(self, records):
        for record in records:
            if record["pause"]:
                time.sleep(record["pause"])
            create_topics(record)
            yield record


class TaskDriver:
    """Its event loop runs during a command, so `write` lasts until all of its records have their results."""

    def __init__(self):
        self.run = asyncio.new_event_loop().run_until_complete

    def open(self, url, **options):
        self.client = AsyncClient(url, **client_options(**options))

    def close(self):
        self.run(self.client.close())

    def write(self, method, senders, then, close_after):
        self.run(self.write_and_wait(method, senders, then, close_after))

    async def write_and_wait(self, method, senders, then, close_after):
        self.sends = []
        writing = asyncio.gather(*map(getattr(self, method), senders))
        try:
            if close_after:
                await asyncio.sleep(close_after)
                await self.client.close()
        finally:
            await writing  # also if `close` raises the error of an earlier send

        try:
            if then != "wait":
                await getattr(self.client, then)()
        finally:
            await asyncio.gather(*self.sends)

    async def send(self, records):
        async for record in self.paced(records):
            self.sends.append(asyncio.create_task(self.report(record, self.client.send(**arguments(record)))))

    async def append(self, records):
        async for record in self.paced(records):
            call = self.client.append(**arguments(record), idempotency_key=record["idempotency_key"])
            try:
                await self.report(record, asyncio.wait_for(call, record["cancel"] or None))
            except TimeoutError:
                report(record, CANCELLED)
            except ClientClosed:
                report(record, CLOSED)

    async def transaction(self, records):
        try:
            async with self.client.transaction() as tx:
                for record in records:
                    tx.send(**arguments(record))
            results = tx.acks
        except Error as error:
            results = [error] * len(records)

        for record, result in zip(records, results, strict=True):
            report(record, result)

    async def report(self, record, call):
        try:
            report(record, await call)
        except Error as error:
            report(record, error)

    async def paced(self, records):
        for record in records:
            if record["pause"]:
                await asyncio.sleep(record["pause"])
            if record["create"]:
                await asyncio.to_thread(create_topics, record)
            yield record


def main():
    logging.getLogger("oncelog").addHandler(Warnings())
    driver = TaskDriver() if "--asyncio" in sys.argv else ThreadDriver()
    for line in sys.stdin:
        command = json.loads(line)
        try:
            getattr(driver, command.pop("do"))(**command)
            say(done=True, error=None)
        except Error as error:
            say(done=True, error=describe(error))


try:
    main()
except Exception:
    logging.exception("the driver has failed")
os._exit(1)  # the client would otherwise wait for its records, although nobody listens any more
