"""Topics that end: closing, stream prefixes and tickets."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import httpx
from intercepts import after, before, query_of
from test_worker import Case

from oncelog import Ack, AsyncClient, Place


class StreamTest(Case):
    flags = ("--stream-prefix", "chat.", "--auto-create-topics", "12")

    def assertForgotten(self, log):
        producer = log._producer
        self.assertEqual((producer._router.queues, producer._buffer._pending, log._topics._known), ({}, {}, {}))

    def test_close_flushes_and_forgets(self):
        topic = "chat." + self.name
        for n in range(100):
            self.log.send(topic, n, key=str(n))
        self.assertEqual(self.log.close_topic(topic)["partitions"], 1)
        self.assertForgotten(self.log)
        self.assertEqual([record.value for record in self.log.read(topic, follow=True)], list(range(100)))

    def test_first_records_do_not_wait_for_their_streams(self):
        answer, asked = threading.Event(), []

        def hold(request):
            asked.append(request.path)
            answer.wait(60)

        log = self.client(self.server.url, intercept=before(hold))
        topics = [f"chat.{self.name}{n}" for n in range(20)]
        answer.set(), log.send(topics[0], 0).result(), answer.clear()
        with mock.patch("oncelog._producer.router._LOOKUP_WAIT", 600):
            sent = [log.send(topic, 0) for topic in topics[1:]]
        self.assertFalse(any(one.done() for one in sent))
        answer.set(), log.flush()
        self.assertEqual(([self.values(topic) for topic in topics], asked.count("/limits")), ([[0]] * 20, 1))

    def test_record_after_the_end_is_no_duplicate(self):
        topic, other = self.topic(), self.client(self.server.url)
        for log in (self.log, other):
            log.send(topic, "same").result()
        self.log.append(topic, "once", idempotency_key="a")
        self.log.close_topic(topic)
        for log in (self.log, other, other):
            with self.assertCode("topic-closed"):
                log.send(topic, "same"), log.flush()
            log._producer._sender.drain()
            self.assertForgotten(log)
        self.assertEqual(self.log.append(topic, "once", idempotency_key="a"), Ack(0, 2, True))

    def test_failed_record_keeps_its_topic_open(self):
        topic, other = self.topic(max_batch_bytes=100), self.topic("other")
        self.log.send(topic, "x" * 200).exception()
        self.assertIn("closedAt", self.log.close_topic(other))
        with self.assertCode("too-large"):
            self.log.close_topic(topic)
        self.assertNotIn("closedAt", self.log.describe_topic(topic))

    def test_second_close_succeeds_after_a_failed_record(self):
        topic = self.topic(max_batch_bytes=100)
        self.log.send(topic, "x" * 200).exception()
        with self.assertCode("too-large"):
            self.log.close_topic(topic)
        self.assertIn("closedAt", self.log.close_topic(topic))

    def test_queue_that_has_written_to_the_new_topic_keeps_its_numbers(self):
        """A queue that began at sequence 0 again would have its next equal record taken for a retry."""

        def send_to_new_topic(request, _):
            if request.method == "DELETE":
                log.send(self.topic(), "same").result()

        log = self.client(self.server.url, intercept=after(send_to_new_topic))
        log.send(self.topic(), "old").result()
        log.delete_topic(self.name)
        log.send(self.name, "same").result()
        self.assertEqual(self.values(self.name), ["same", "same"])

    def test_same_name_after_a_deletion(self):
        for log in (self.log, self.client(self.server.url, producer="importer")):
            for _ in range(2):
                self.assertEqual(log.send(self.topic(), "same").result(), Ack(0, 0, False))
                log.delete_topic(self.name)
                self.assertForgotten(log)

    def test_place_outlasts_the_end(self):
        topic, log = self.topic(), self.client(self.server.url, producer="closer")
        log.send(topic, 1)
        log.close_topic(topic)
        self.assertEqual(log.place(topic), Place(1, 0))

    def test_early_followers(self):
        topic, waiting = "chat." + self.name, threading.Semaphore(0)

        def note(request):
            if query_of(request).get("waitMs", "0") != "0":
                waiting.release()

        log = self.client(self.server.url, intercept=before(note))
        readers = [log.read_topic(topic, start="latest", follow=True), log.read(topic, follow=True)]
        readers.append(log.read(topic, 0, offset=1, follow=True))
        with ThreadPoolExecutor(3) as pool:
            seen = pool.map(lambda reader: [record.value for record in reader], readers)
            for _ in readers:
                self.assertTrue(waiting.acquire(timeout=60))
            self.log.send(topic, 0), self.log.send(topic, 1)
            self.log.close_topic(topic)
            self.assertEqual(list(seen), [[0, 1], [0, 1], [1]])

    def test_follower_gives_up_on_a_missing_topic(self):
        for topic, patience in (("chat.expired", 0.3), ("no-stream", 600)):
            with self.assertCode("unknown-topic"):
                next(self.client(self.server.url, give_up_after=patience).read_topic(topic, follow=True))

    def test_workers_return_at_the_end(self):
        topic, seen = self.topic(partitions=3, values=range(30)), []

        def handle(record):
            seen.append(record.value)
            if record.value == 29:
                self.log.close_topic(topic)

        self.log.work(topic, "c", handle, workers=4, stop=self.stop)
        self.assertEqual((sorted(seen), self.stop.is_set()), (list(range(30)), False))
        self.assertEqual(self.positions(topic), [(10, None)] * 3)

    def test_asyncio(self):
        topic, seen = "chat." + self.name, []

        async def follow(log):
            return [record.value async for record in log.read(topic, follow=True)]

        async def main():
            async with AsyncClient(self.server.url) as log:
                follower = asyncio.create_task(follow(log))
                sends = [asyncio.create_task(log.send(topic, n)) for n in range(50)]
                await log.close_topic(topic)
                await asyncio.gather(*sends, log.work(topic, "c", lambda record: seen.append(record.value)))
                self.assertEqual([await follower, seen], [list(range(50))] * 2)
                self.assertForgotten(log._client)

        asyncio.run(asyncio.wait_for(main(), 60))


class TicketTest(Case):
    scopes = ("admin",)
    flags = ("--durable-streams",)

    def test_ticket_opens_a_durable_stream(self):
        for stream in ("chat/17", "user:anna@shop/zoë 1", "100%25"):
            url = f"{self.server.url}/v1/stream/{stream}"
            self.http.put(url, json=["hello"]).raise_for_status()
            for given in (stream, f"/v1/stream/{stream}"):
                query = {"ticket": self.log.create_durable_ticket(given, ttl_ms=60_000)["ticket"], "offset": "-1"}
                self.assertEqual(httpx.get(url, params=query).json(), ["hello"])
                self.assertEqual(httpx.get(url + "0", params=query).status_code, 401)

    def test_ticket_opens_one_path(self):
        topic = self.topic()
        paths = [f"{self.server.url}/topics/{topic}{part}/records" for part in ("", "/partitions/0")]
        for partition, expected in ((None, [200, 401]), (0, [401, 200])):
            ticket = self.log.create_ticket(topic, partition, ttl_ms=86_400_000)["ticket"]
            self.assertEqual([httpx.get(path, params={"ticket": ticket}).status_code for path in paths], expected)
        with self.assertCode("invalid-argument"):
            self.log.create_ticket(topic, ttl_ms=1)
