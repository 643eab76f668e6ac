"""Batches grow while records pour in, but never at the cost of a caller that waits."""

import asyncio
import concurrent.futures
import json
import math
import threading
import time
import unittest
from unittest import mock

import httpx
from test_combining import Intercepted, outcomes, problem
from test_hosts import HEAD, Program

from oncelog import AsyncClient
from oncelog._pace import Pace

PARTITIONS = 4
# With these settings, a batch is held back until somebody waits, however slowly the records come.
HOLD_BACK = {
    "_pace._MAX_DELAY": 600,
    "_pace._MAX_DELAY_SHARE": 10,
    "_pace._MIN_UNSETTLED": 1,
    "_pace._MIN_RECORDS_PER_STEP": 0,
    "_combiner._MIN_BUSY_LANES": 1,
}


class PaceTest(unittest.TestCase):
    def held_ms(self, per_ms=40, unsettled=1000, give_up_after=120):
        """Returns for how long a batch is held back, in simulated time."""
        pace, now_ms = Pace(threading.RLock(), range(unsettled), give_up_after), 0

        def send_for(seconds):
            nonlocal now_ms
            now_ms += round(1000 * seconds)
            for _ in range(round(1000 * seconds * per_ms)):
                pace.count_record()

        pace._has_released = mock.Mock(wait=send_for)
        with mock.patch("oncelog._pace.time", monotonic=lambda: now_ms / 1000):
            pace.gather(pace.max_delay, lambda: True)
        return now_ms

    def test_delay_is_limited(self):
        self.assertEqual([self.held_ms(give_up_after=seconds) for seconds in (120, math.inf)], [52, 52])

    def test_short_time_limit_is_left_for_retries(self):
        self.assertEqual([self.held_ms(give_up_after=seconds) for seconds in (0, 0.2, 1)], [0, 4, 12])

    def test_few_records_go_at_once(self):
        self.assertEqual(self.held_ms(unsettled=99), 0)

    def test_slow_program_loses_one_step(self):
        """On a slow link or with a distant server, even such a program has many records on their way."""
        self.assertEqual(self.held_ms(per_ms=5), 4)


class HoldingCase(Intercepted):
    def setUp(self):
        super().setUp()
        self.holding = threading.Event()
        for name, value in HOLD_BACK.items():
            self.patch(f"oncelog.{name}", value)

    def hold(self, suffix="", **options):
        """Returns a client, a topic, and the futures of 40 records that the client is holding back."""
        log = self.warm_client(topic := self.topic(suffix, PARTITIONS), **options)
        pace = log._producer._pace
        wait = pace._has_released.wait
        pace._has_released.wait = lambda seconds: (self.holding.set(), wait(seconds))
        self.holding.clear()

        sent = [log.send(topic, 0, partition=0)]
        self.assertTrue(self.holding.wait(30), "the first record is not held back")
        sent += [log.send(topic, n, partition=n % PARTITIONS) for n in range(1, 40)]
        return log, topic, sent

    def assert_stored(self, sent):
        """Unlike the methods of a future, it does not count as waiting."""
        end = time.monotonic() + 30
        while not all(one.verdict for one in sent):
            self.assertLess(time.monotonic(), end, "the records are still held back")
            time.sleep(0.01)
        self.assertEqual(outcomes(sent), ["stored"] * len(sent))


async def wrap(future):
    await asyncio.wrap_future(future)


class WaitingTest(HoldingCase):
    def test_records_share_a_request_until_the_program_waits(self):
        waits = {
            "result": lambda log, topic, last: last.result(),
            "callback": lambda log, topic, last: last.add_done_callback(id),
            "wait": lambda log, topic, last: concurrent.futures.wait([last]),
            "as_completed": lambda log, topic, last: list(concurrent.futures.as_completed([last])),
            "wrap_future": lambda log, topic, last: asyncio.run(wrap(last)),
            "flush": lambda log, topic, last: log.flush(),
            "close_topic": lambda log, topic, last: log.close_topic(topic),
            "close": lambda log, topic, last: log.close(),
        }
        for name, wait in waits.items():
            with self.subTest(name):
                log, topic, sent = self.hold(name)

                waiter = threading.Thread(target=wait, args=(log, topic, sent[-1]), daemon=True)
                waiter.start()
                self.assert_stored(sent)
                waiter.join()

                (request,) = self.combined + self.alone
                self.assertEqual([len(item["records"]) for item in json.loads(request.content)["appends"]], [10] * 4)

    def test_full_buffer_ends_the_delay(self):
        """A slow link, a slow bucket, a quota and an outage all fill the buffer."""
        log, topic, sent = self.hold(buffer_bytes=4_000)
        sent.append(log.send(topic, "x" * 4_000, partition=0))

        threading.Thread(target=log.send, args=(topic, "finds no room"), daemon=True).start()

        self.assert_stored(sent)

    def test_busy_partition_ends_the_delay(self):
        log, topic, sent = self.hold()

        sent.append(log.send(topic, "x" * 9_000, partition=0))

        self.assert_stored(sent)
        self.assertEqual((self.item_counts(), self.alone), ([PARTITIONS], []))

    def test_awaited_record_is_not_held_back_behind_its_predecessor(self):
        log, topic, sent = self.hold()
        arrived, answered = threading.Event(), threading.Event()
        self.addCleanup(answered.set)
        self.on_combined = lambda request: arrived.set() or (answered.wait() and self.deliver(request))
        sent[0].done()
        self.assertTrue(arrived.wait(30), "the first request is not sent")

        behind = log.send(topic, "behind", partition=0)
        behind.add_done_callback(id)
        log.send(topic, "not awaited", partition=1)
        answered.set()

        self.assert_stored([behind])

    def test_task_is_not_held_back(self):
        async def main():
            async with AsyncClient(self.server.url) as log:
                return [await asyncio.wait_for(log.send(topic, n), 30) for n in range(3)]

        topic = self.topic()

        self.assertEqual(asyncio.run(main()), [(0, n, False) for n in range(3)])


class FailureTest(HoldingCase):
    """Records that were held back get the same outcomes as any others."""

    def test_temporary_failures(self):
        failures = {
            "outage": httpx.ConnectError("refused"),
            "slow-link": httpx.ReadTimeout("no response"),
            "quota": problem(429, "rate-limited", retryable=True),
        }
        for name, failure in failures.items():
            with self.subTest(name):
                log, topic, sent = self.hold(name)
                self.on_combined = mock.Mock(side_effect=[failure])

                log.flush()

                self.assertCountEqual(self.values(topic), range(-1, len(sent)))

    def test_limit_of_a_proxy_after_the_topic_was_created_again(self):
        """A proxy's 413 leaves the outcomes unknown, so the records could not get the new numbers that they need."""
        log = self.warm_client(topic := self.topic(partitions=32))
        self.assertEqual(outcomes(self.burst(log, topic, range(32), 32)), ["stored"] * 32)
        self.log.delete_topic(topic)
        self.log.create_topic(topic, 32)

        def refuse_large_bodies(request):
            return httpx.Response(413) if len(request.content) > 64 << 10 else self.deliver(request)

        self.on_combined = self.on_alone = refuse_large_bodies
        sent = self.burst(log, topic, ["x" * 1000] * 224, 32)

        self.assertEqual(outcomes(sent), ["stored"] * 224)


class ProcessTest(Program):
    def test_fork_and_exit_while_records_are_held_back(self):
        settings = "\n".join(f"oncelog.{name} = {value}" for name, value in HOLD_BACK.items())
        code = """
            log = Client(url)
            log.send(topic, "first").result()
            log.send(topic, "held")
            if os.fork():
                os.wait()
            else:
                log.send(topic, "child")
        """
        topic = self.topic()

        self.run_program(topic, HEAD, "import oncelog", settings, code)

        self.assertCountEqual(self.values(topic), ["first", "held", "child"])
