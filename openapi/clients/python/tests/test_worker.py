"""Workers, with and without asyncio."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from unittest import mock

import httpx
import test_calls
from intercepts import after

from oncelog import AsyncClient


class Case(test_calls.Case):
    def setUp(self):
        super().setUp()
        self.stop = threading.Event()
        watchdog = threading.Timer(60, self.stop.set)
        watchdog.start()
        self.addCleanup(watchdog.cancel)

    def positions(self, topic):
        """Returns the committed position and the holder of each partition."""
        partitions = self.http.get(f"/topics/{topic}/consumers/c").json().get("partitions", [])
        return [(p["nextOffset"], p["holder"]) for p in partitions]

    def until(self, last, handler):
        """Returns a handler that stops the worker after the record with the value `last`."""

        def handle(record, *tx):
            handler(record, *tx)
            if record.value == last:
                self.stop.set()

        return handle


class WorkerTest(Case):
    def test_ctrl_c_commits_and_releases(self):
        topic, seen = self.topic(values=range(10)), []

        def handle(record):
            if record.value == 4:
                raise KeyboardInterrupt

        with self.assertRaises(KeyboardInterrupt):
            self.log.work(topic, "c", handle)
        self.assertEqual(self.positions(topic), [(4, None)])
        self.log.work(topic, "c", self.until(7, lambda record: seen.append(record.value)), stop=self.stop)
        self.assertEqual((seen, self.positions(topic)), ([4, 5, 6, 7], [(8, None)]))

    def test_stop_ends_a_waiting_claim(self):
        topic = self.topic(values=["old"])
        with ThreadPoolExecutor() as pool:
            worker = pool.submit(self.log.work, topic, "c", self.fail, start="latest", workers=2, stop=self.stop)
            while not self.positions(topic) and not worker.done():
                time.sleep(0.02)
            self.stop.set()
            worker.result(15)
        self.assertEqual(self.positions(topic), [(1, None)])

    def test_dead_letters(self):
        topic, dead, out = self.topic(), self.topic("dead"), self.topic("out", max_batch_bytes=100)
        self.post(topic, b'{ "a" : 1.0 }', "application/json")
        self.post(topic, b"<a/>", "application/xml")
        for value in ("text", None, "large", "last"):
            self.log.append(topic, value, key=b"\xff", headers={"trace": "1"})
        attempts = []

        def handle(record, tx):
            attempts.append(record.offset)
            tx.send(out, "x" * 200 if record.value == "large" else record.offset)
            if record.offset < 4:
                raise RuntimeError("no\ud83d")
            if record.value == "last" and attempts.count(4) == 2:
                self.stop.set()

        self.log.transform(topic, "c", handle, dead_letter_topic=dead, max_attempts=2, retry_delay=0, stop=self.stop)
        originals, letters = (list(self.log.read(name, raw=True)) for name in (topic, dead))
        self.assertEqual(*([(r.key, r.value, r.raw, r.content_type) for r in rs] for rs in (letters, originals[:5])))
        added = [("oncelog-origin", f"{topic}/0/2"), ("oncelog-error", "RuntimeError: no?"), ("oncelog-consumer", "c")]
        self.assertEqual(letters[2].headers, [("trace", "1"), *added])
        self.assertEqual(([attempts.count(n) for n in range(5)], self.values(out)), ([2] * 5, [5]))

    def test_fenced_worker_drops_its_results(self):
        topic, out = self.topic(values=[0, 1]), self.topic("out")

        def handle(record, tx):
            tx.send(out, record.value)
            if record.value == 0:
                url = f"{self.server.url}/topics/{topic}/consumers/c/partitions/0"
                httpx.put(url, json={"nextOffset": 1}).raise_for_status()

        with self.assertLogs("oncelog") as said:
            self.log.transform(topic, "c", self.until(1, handle), max_records=1, stop=self.stop)
        self.assertEqual(self.values(out), [1])
        self.assertRegex(said.output[0], "may come again.*consumer-fenced")

    def test_fenced_renewal_is_reported(self):
        topic, fenced = self.topic(values=[0]), threading.Event()
        log = self.client(self.server.url, intercept=after(lambda _, r: r.status == 409 and fenced.set()))

        def handle(record):
            self.http.put(f"/topics/{topic}/consumers/c/partitions/0", json={"nextOffset": 1})
            fenced.wait(60)
            time.sleep(0.2)

        with self.assertLogs("oncelog") as said:
            log.work(topic, "c", self.until(0, handle), lease=1, stop=self.stop)
        self.assertRegex(said.output[0], "may come again.*consumer-fenced")

    def test_results_once_in_small_transactions_with_lost_answers(self):
        topic, out = self.topic(values=range(40)), self.topic("out", max_batch_bytes=1000)
        log = self.faulty("pass", "pass", "lost answer", "pass", "pass")
        with ThreadPoolExecutor() as pool:
            worker = pool.submit(log.transform, topic, "c", lambda r, tx: tx.send(out, f"{r.value:90}"), stop=self.stop)
            while self.positions(topic) != [(40, None)] and not worker.done():
                time.sleep(0.02)
            self.stop.set()
            worker.result()
        self.assertEqual([int(value) for value in self.values(out)], list(range(40)))

    def test_bad_input_loses_nothing(self):
        topic, out = self.topic(values=["a", "b", "x" * 200, "c"]), self.topic("out", max_batch_bytes=100)
        with self.assertCode("unknown-topic"):
            self.log.work("nowhere", "c", print)
        with self.assertCode("unknown-topic"):
            self.log.work(topic, "c", print, dead_letter_topic="nowhere")
        with self.assertRaisesRegex(TypeError, "AsyncClient"), closing(asyncio.sleep(0)) as coroutine:
            self.log.work(topic, "c", lambda record: coroutine)
        with self.assertCode("too-large"):
            self.log.transform(topic, "c", lambda record, tx: tx.send(out, record.value), stop=self.stop)
        self.assertEqual((self.values(out), self.positions(topic)), (["a", "b"], [(2, None)]))


class AsyncTest(Case):
    def run_with_client(self, main):
        unhandled = []

        async def run():
            asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
            async with AsyncClient(self.server.url) as log:
                await asyncio.wait_for(main(log), 60)

        asyncio.run(run())
        self.assertEqual(unhandled, [], "asyncio would print these with a traceback")

    def test_calls(self):
        async def main(log):
            topic = (await log.create_topic(self.name))["name"]
            acks = await asyncio.gather(*(log.send(topic, n) for n in range(200)))
            self.assertEqual([ack.offset for ack in acks], list(range(200)))
            await log.append(topic, 200, idempotency_key="a")
            async with log.transaction() as tx:
                tx.send(topic, 201)
            for reader in (log.read(topic), log.read_topic(topic)):
                self.assertEqual([record.value async for record in reader], list(range(202)))
            with self.assertCode("unknown-partition"):  # and not again when the client is closed
                await log.send(topic, 1, partition=5)

        self.run_with_client(main)

    def test_waiting_leaves_the_loop_free(self):
        topic = self.topic()

        async def main(log):
            reader = log.read_topic(topic, follow=True)
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(reader), 0.2)
            record, _ = await asyncio.gather(anext(reader), log.append(topic, "new"))
            self.assertEqual(record.value, "new")

        self.run_with_client(main)

    def test_strange_exceptions_are_failed_attempts(self):
        async def cancelled_inside(record):
            task = asyncio.create_task(asyncio.sleep(60))
            task.cancel()
            await task

        def exhausted(record):
            next(iter(()))

        async def main(log):
            for handler in (cancelled_inside, exhausted):
                topic, dead = self.topic(handler.__name__, values=[1]), self.topic(handler.__name__ + "-dead")
                stop = asyncio.Event()
                work = log.work(topic, "c", handler, dead_letter_topic=dead, max_attempts=2, retry_delay=0, stop=stop)
                worker = asyncio.create_task(work)
                self.assertEqual((await anext(log.read_topic(dead, follow=True))).value, 1)
                stop.set()
                await worker

        self.run_with_client(main)

    def test_end_of_the_loop_is_no_failed_attempt(self):
        topic, dead = self.topic(values=[1]), self.topic("dead")

        async def main():
            stuck = asyncio.Event()

            async def handle(record):
                stuck.set()
                await asyncio.Event().wait()

            log = AsyncClient(self.server.url)
            self.addCleanup(log._client.close)
            asyncio.create_task(log.work(topic, "c", handle, dead_letter_topic=dead, max_attempts=1))
            await stuck.wait()

        for _ in range(5):  # the tasks are cancelled in any order
            asyncio.run(main())
        self.assertEqual((self.values(dead), self.positions(topic)), ([], [(0, None)]))

    def test_worker_that_fails_says_so(self):
        async def main(log):
            with self.assertLogs("oncelog") as said, self.assertCode("unknown-topic"):
                await log.work("nowhere", "c", print)
            self.assertIn("has stopped", said.output[0])

        self.run_with_client(main)

    def test_cancel_commits_and_releases(self):
        topic, out = self.topic(values=range(10)), self.topic("out")

        async def main(log):
            stuck = asyncio.Event()

            async def handle(record, tx):
                tx.send(out, record.value)
                if record.value == 4:
                    stuck.set()
                    await asyncio.Event().wait()

            worker = asyncio.create_task(log.transform(topic, "c", handle))
            await stuck.wait()
            worker.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await worker
            self.assertEqual((self.values(out), self.positions(topic)), ([0, 1, 2, 3], [(4, None)]))
            threads = set()
            await log.work(topic, "c", self.until(9, lambda _: threads.add(threading.current_thread())), stop=self.stop)
            self.assertNotIn(threading.current_thread(), threads)

        self.run_with_client(main)
        self.assertEqual(self.positions(topic), [(10, None)])

    def test_cancel_reaches_a_handler_that_has_just_begun(self):
        topic = self.topic(values=range(1))
        begun, cancelled, schedule = asyncio.Event(), threading.Event(), asyncio.run_coroutine_threadsafe

        def schedule_and_stall(*args):
            turn = schedule(*args)
            cancelled.wait(60)
            return turn

        async def handle(_):
            begun.set()
            await asyncio.Event().wait()

        async def main(log):
            worker = asyncio.create_task(log.work(topic, "c", handle))
            await begun.wait()
            worker.cancel()
            await asyncio.sleep(0.05)
            cancelled.set()
            await asyncio.wait([worker], timeout=20)
            self.assertTrue(worker.cancelled())

        with mock.patch("asyncio.run_coroutine_threadsafe", schedule_and_stall):
            self.run_with_client(main)
        self.assertEqual(self.positions(topic), [(0, None)])
