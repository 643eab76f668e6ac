"""A client that stays usable: during an outage, after a restore, beside followers, behind proxies and after `with`."""

import asyncio
import concurrent.futures
import itertools
import os
import re
import socket
import threading
import time
import unittest
from importlib.util import find_spec
from unittest import mock

from faults import Line
from intercepts import after, answering, before, query_of, refused
from test_calls import CHECKOUT, Case
from urllib3.util import parse_url

import oncelog
from oncelog import Ack, AsyncClient, Client
from oncelog._transport.proxies import proxy_for


class OutageTest(Case):
    def setUp(self):
        super().setUp()
        self.up = threading.Event()
        self.held = {"intercept": before(lambda _: self.up.wait(60))}

    def test_first_records_wait_in_order_for_the_server(self):
        topic, log = self.topic(partitions=12), self.client(self.server.url, **self.held)
        sent = [log.send(topic, n, key="100:48069") for n in range(1500)]
        lost = log.send("nowhere", 1)
        self.assertFalse(sent[0].done())
        self.up.set()
        with self.assertCode("unknown-topic"):
            log.flush()
        self.assertEqual([one.result() for one in sent], [Ack(9, n, False) for n in range(1500)])
        self.assertEqual(lost.exception().outcome, "not-applied")

    def test_send_after_a_topics_creation_does_not_share_an_earlier_lookup(self):
        refused, created = threading.Event(), threading.Event()
        look_up = self.log._topics.get

        def hold_the_refusal(*args):
            try:
                return look_up(*args)
            finally:
                refused.set(), created.wait(60)

        with mock.patch.object(self.log._topics, "get", hold_the_refusal):
            early = self.log.send(self.name, "early")
            refused.wait(60)
            self.log.create_topic(self.name)
            late = self.log.send(self.name, "late")
            created.set()

            self.assertEqual((early.exception().code, late.result().offset), ("unknown-topic", 0))
        self.assertRaises(oncelog.Error, self.log.flush)

    def test_named_producer_stops_if_its_first_record_is_given_up(self):
        def refuse(_):
            self.up.wait(60)
            raise refused()

        log = self.client(self.server.url, producer="p", give_up_after=0, intercept=answering(refuse))
        log.send("lines", 1), self.up.set()
        with self.assertCode("unreachable"):
            log.flush()
        with self.assertCode("stopped"):
            log.send("lines", 2)

    def test_send_waits_while_the_buffer_is_full(self):
        topic, log, sent = self.topic(), self.client(self.server.url, buffer_bytes=2500, **self.held), []
        sender = threading.Thread(target=lambda: [sent.append(log.send(topic, f"{n:1000}")) for n in range(9)])
        sender.start()
        while len(sent) < 3:
            time.sleep(0.02)
        time.sleep(0.2)
        self.assertEqual(len(sent), 3)
        self.up.set(), sender.join()
        log.send(topic, "9" * 3000), log.flush()
        self.assertEqual([int(value[-1]) for value in self.values(topic)], list(range(10)))

    def test_tasks_wait_in_order_while_the_buffer_is_full(self):
        async def main():
            async with AsyncClient(self.server.url, buffer_bytes=1, **self.held) as log:
                tasks = [asyncio.create_task(log.send(topic, n)) for n in range(5)]
                await asyncio.sleep(0.05)
                tasks.pop(3).cancel()
                await asyncio.sleep(0.05)
                self.up.set()
                await asyncio.gather(*tasks, log.send(topic, 5))

        topic = self.topic()
        asyncio.run(main())
        self.assertEqual(self.values(topic), [0, 1, 2, 4, 5])

    def test_futures_are_real(self):
        topic, log, called = self.topic(), self.client(self.server.url, **self.held), []
        early, late = ([log.send(topic, n) for n in range(50)] for _ in range(2))
        early[0].add_done_callback(called.append)
        self.assertFalse(early[1].cancel() or concurrent.futures.wait(early, timeout=0).done)
        self.up.set()
        self.assertEqual(set(concurrent.futures.as_completed(early, 60)), set(early))
        log.flush()
        self.assertEqual((concurrent.futures.wait(late, timeout=0).done, called), (set(late), early[:1]))

    def test_cut_pages_are_asked_for_again(self):
        """A proxy may end an answer properly although it has only a part of it, or nothing."""
        topic, shares, seen = self.topic(values=range(5)), itertools.cycle([0, 0.5, 1]), []

        def cut(request, answer):
            share = next(shares) if request.path.endswith(("/records", "/claim")) else 1
            answer.body = answer.body[: int(len(answer.body) * share)]

        log = self.client(self.server.url, intercept=after(cut))
        self.log.close_topic(topic)
        log.work(topic, "c", lambda record: seen.append(record.value))
        self.assertEqual([[record.value for record in log.read_topic(topic)], seen], [list(range(5))] * 2)


class SnapshotTest(Case):
    def restore_twice(self, log, values):
        """Sends each value from the state that the client has now, as copies of a snapshot would."""
        topic = self.topic()
        log.send(topic, "start").result(), log._producer._sender.drain()
        queue, batches = log._producer._router.queues[topic][0], log._producer._batch_sender
        identity, place, clocks = queue.producer_id, queue.position, dict(vars(queue.producer_id))
        for value in values:
            queue.producer_id, batches._producer_id, queue.position = identity, identity, place
            vars(identity).update(clocks)
            yield
            log.send(topic, value).result(), log._producer._sender.drain()
        self.assertEqual(self.values(topic), ["start", *values])

    def test_equal_records_after_a_jump_of_the_clock(self):
        now = time.time
        with mock.patch("time.time", now):  # which puts it back afterwards
            for _ in self.restore_twice(self.log, ["visit", "visit"]):
                time.time = lambda: now() + 60

    def test_other_records_without_any_sign(self):
        list(self.restore_twice(self.log, ["first", "second"]))

    def test_copy_that_one_partition_reveals_counts_for_all(self):
        topic, log = self.topic(partitions=2), self.log
        log.send(topic, "start", partition=0), log.send(topic, "start", partition=1), log._producer._sender.drain()
        queues = log._producer._router.queues[topic].values()
        places = [queue.position for queue in queues]
        log.send(topic, "other", partition=0), log.send(topic, "visit", partition=1), log._producer._sender.drain()
        for queue, place in zip(queues, places, strict=True):  # from here on, the client is a copy
            queue.position = place
        acks = [log.send(topic, "visit", partition=partition).result() for partition in (0, 1)]
        self.assertEqual(acks, [Ack(0, 2, False), Ack(1, 2, False)])

    def test_request_that_a_proxy_repeats_is_no_sign(self):
        def twice(request, send):
            send(request)
            return send(request)

        topic = self.topic()
        ack = self.client(self.server.url, intercept=twice).send(topic, 1).result()
        self.assertEqual((ack.duplicate, self.values(topic)), (True, [1]))


class BlockTest(Case):
    def test_readme_application_starts_twice(self):
        from fastapi.testclient import TestClient

        readme, names = (CHECKOUT / "openapi/clients/python/README.md").read_text(), {"print": lambda *_: None}
        code = re.search(r"## asyncio and FastAPI.*?```python\n(.*?)```", readme, re.S)[1]
        self.log.create_topic("orders")
        exec(code.replace("http://127.0.0.1:8080", self.server.url), names)
        for order in (0, 1):
            with TestClient(names["app"]) as test:
                self.assertEqual(test.put(f"/orders/{order}").json(), {"offset": order})

    def test_only_the_last_block_closes(self):
        topic, log = self.topic(), Client(self.server.url, producer="blocks")
        for _ in range(2):
            with log:
                with log:
                    sent = log.send(topic, "inner")
                self.assertTrue(sent.done())
                log.send(topic, "outer")
            with self.assertRaisesRegex(RuntimeError, "closed"):
                log.send(topic, "outside")
        self.assertEqual(self.values(topic), ["inner", "outer"] * 2)


class FollowerTest(Case):
    def test_followers_leave_room_for_a_write_and_wait_once_each(self):
        topic, other, polls = self.topic(), self.topic("other"), []

        def note(request):
            if query_of(request).get("waitMs", "0") != "0":
                polls.append(request)

        async def main():
            async with AsyncClient(self.server.url, give_up_after=0, intercept=before(note)) as log:
                readers = [log.read_topic(topic, follow=True) for _ in range(110)]
                while len(polls) < len(readers):
                    waits = [asyncio.wait_for(anext(reader), 1) for reader in readers]
                    await asyncio.gather(*waits, return_exceptions=True)
                await log.append(other, 1)
                await asyncio.gather(asyncio.wait_for(anext(readers[0]), 0.05), return_exceptions=True)
                self.assertEqual(len(polls), len(readers))
                await log.append(topic, "new")
                self.assertEqual((await anext(readers[0])).value, "new")

        with mock.patch("oncelog._pages.LONG_POLL_MS", 60_000):
            asyncio.run(main())


class ProxyTest(Case):
    flags = ("--allow-host", "oncelog.test")

    def variables(self, **given):
        others = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        return mock.patch.dict(os.environ, others | given, clear=True)

    def test_server_on_this_machine_is_reached_directly(self):
        line = Line(self.server, "503 before")
        self.addCleanup(line.server_close)
        with self.variables(HTTP_PROXY=line.url, ALL_PROXY="socks://127.0.0.1:9", NO_PROXY="fd00::/8,[::1]"):
            self.client(self.server.url, give_up_after=0).append(self.topic(), 1)

    def test_other_server_is_reached_through_the_proxy(self):
        """The server stands in for the proxy, because it takes requests with a whole URL too."""
        topic = self.topic()
        with self.variables(http_proxy=self.server.listen, NO_PROXY="fd00::/8"):
            log = self.client("http://oncelog.test", give_up_after=0)
        resolve = socket.getaddrinfo

        def only_the_proxy(host, *rest):
            self.assertEqual(host, "127.0.0.1")
            return resolve(host, *rest)

        with mock.patch("socket.getaddrinfo", only_the_proxy):
            self.assertEqual(log.describe_topic(topic)["name"], topic)

    def test_exceptions(self):
        direct = {
            "https://log.shop.test": ["*", "shop.test", ".shop.test", "*.shop.test", "a, b LOG.shop.test:443"],
            "http://10.1.2.3:81": ["10.0.0.0/8", "10.1.2.3", "10.1.2.3:81", "http://10.1.2.3"],
            "http://[fd00::1]": ["fd00::/8", "[fd00::1]", "[fd00::1]:80", "fd00::1"],
            **dict.fromkeys(["http://localhost", "http://a.localhost.", "http://127.0.0.2", "http://[::1]"], [""]),
        }
        for url, values in direct.items():
            for value in values:
                with self.variables(ALL_PROXY="proxy.test:3128", NO_PROXY=value):
                    self.assertIsNone(proxy_for(parse_url(url)), (url, value))
        for value in ("", ",", "hop.test", "shop.test:80", "http://shop.test", "10.0.0.0/8", "::1", "<local>"):
            with self.variables(ALL_PROXY="proxy.test:3128", NO_PROXY=value):
                self.assertEqual(proxy_for(parse_url("https://shop.test")).url, "http://proxy.test:3128", value)

    def test_proxy_that_cannot_be_used(self):
        for value in ["ftp://x:secret@proxy.test", *([] if find_spec("socks") else ["socks5://x:secret@proxy.test"])]:
            with self.variables(ALL_PROXY=value), self.assertLogs("oncelog") as said:
                self.assertIsNone(proxy_for(parse_url("https://shop.test")))
            with self.variables(HTTPS_PROXY=value), self.assertRaisesRegex(ValueError, "HTTPS_PROXY") as raised:
                Client("https://shop.test")
            self.assertNotIn("secret", said.output[0] + str(raised.exception))


class VersionTest(unittest.TestCase):
    def test_version_is_the_newest_in_the_changelog(self):
        newest = re.search(r"^## (\S+)", (CHECKOUT / "docs/CHANGELOG.md").read_text(), re.M)[1]
        self.assertIn(oncelog.__version__, (newest, f"{newest}.0"))
