"""Single records, transactions, reads of a topic, admin calls, and input as people bring it."""

import logging
import os
import pickle
import unittest
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from unittest import mock

import httpx
from faults import Line, Server
from intercepts import answering, before, query_of, refused, respond

from oncelog import Ack, Client, EachAck, Error

logging.getLogger("oncelog").setLevel(logging.ERROR)

# openapi/clients/run runs the tests in a copy of this folder.
CHECKOUT = Path(os.environ.get("ONCELOG_CHECKOUT") or Path(__file__).resolve().parents[4])


class Case(unittest.TestCase):
    """Each test has a client, and a name for its topic."""

    flags = ()
    scopes = ()

    @classmethod
    def setUpClass(cls):
        cls.server = Server(*cls.flags, scopes=cls.scopes)
        cls.addClassCleanup(cls.server.close)

        # This one is for requests that the client has no method for.
        headers = {"Connection": "close"}
        if token := cls.server.tokens.get("admin"):
            headers["Authorization"] = f"Bearer {token}"
        cls.http = httpx.Client(base_url=cls.server.url, headers=headers, verify=False, timeout=60)
        cls.addClassCleanup(cls.http.close)

    def setUp(self):
        self.name = self.id().rpartition(".")[2]
        self.log = self.client(self.server.url, token=self.server.tokens.get("admin"))

    def client(self, url, **options):
        client = Client(url, **options)
        self.addCleanup(client.close)
        return client

    def faulty(self, *fates):
        line = Line(self.server, *fates)
        self.addCleanup(line.server_close)
        return self.client(line.url)

    def topic(self, suffix="", partitions=1, values=(), **settings):
        """Creates a topic, and deals the values out to its partitions."""
        name = self.log.create_topic(self.name + suffix, partitions, **settings)["name"]
        for i, value in enumerate(values):
            self.log.send(name, value, partition=i % partitions)
        self.log.flush()
        return name

    def post(self, topic, body, content_type):
        url = f"{self.server.url}/topics/{topic}/records"
        httpx.post(url, content=body, headers={"Content-Type": content_type}).raise_for_status()

    def values(self, topic):
        return [record.value for record in self.log.read_topic(topic)]

    def assertCode(self, code):
        return self.assertRaisesRegex(Error, rf"\({code}\)$")


class WriteTest(Case):
    flags = ("--max-body-bytes", "48MiB")

    def test_send_raises_a_refusal_that_arrives_before_it_waits(self):
        wait_for_threads = mock.patch("oncelog._runtime.threads.ThreadPool.run_if_threadless", lambda pool: pool.wait())
        with wait_for_threads, self.assertCode("unknown-topic"):
            self.log.send("missing", 1)

    def test_number_as_a_timestamp(self):
        topic = self.topic()
        for write in self.log.send, self.log.append:
            with self.assertRaisesRegex(Error, "the timestamp must be a datetime, not float"):
                write(topic, "refused", timestamp=1767225600.5)

        self.log.append(topic, "none", timestamp=0)
        self.log.append(topic, "like a datetime", timestamp=mock.Mock(timestamp=lambda: 1767225600))
        self.assertEqual(self.values(topic), ["none", "like a datetime"])

    def test_time_in_early_1970(self):
        topic = self.topic()
        self.log.append(topic, 1, timestamp=mock.Mock(timestamp=lambda: 1772600.067))
        self.assertEqual([record.timestamp.timestamp() for record in self.log.read_topic(topic)], [1772600.067])

    def test_append_once(self):
        topic = self.topic(partitions=3)
        first = self.faulty("lost answer", "pass").append(topic, {"n": 1}, idempotency_key="a")
        self.assertEqual(self.log.append(topic, {"n": 1}, idempotency_key="a"), Ack(first.partition, 0, True))
        by_curl = httpx.post(
            f"{self.server.url}/topics/{topic}/records", json={"n": 1}, headers={"Idempotency-Key": "a"}
        )
        self.assertTrue(by_curl.json()["duplicate"])
        with self.assertCode("key-reused"):
            self.log.append(topic, {"n": 2}, idempotency_key="a")
        self.assertEqual(self.values(topic), [{"n": 1}])

    def test_idempotency_key_of_any_text(self):
        topic = self.topic()
        keys = [
            "order 17",
            " order 17 ",
            '"order 17"',
            "müller-🚲",
            "two\nlines",
            "x" * 255,
            "x" * 999,
            "\ud83d",
            "\ud83e",
        ]
        for duplicate in (False, True):
            acks = [self.log.append(topic, 1, idempotency_key=key) for key in keys]
            self.assertEqual(acks, [Ack(0, n, duplicate) for n in range(len(keys))])
        for key in ("müller-🚲", "x" * 999):
            self.assertEqual(
                self.http.get(f"/topics/{topic}/keys/{key}").json()["offset"], keys.index(key)
            )
        with self.assertCode("malformed-request"):
            self.log.append(topic, 1, idempotency_key="")

    def test_append_each_asks_to_keep_its_keys_as_long_as_the_records(self):
        topic, requests = self.topic(), []
        log = self.client(self.server.url, intercept=before(requests.append))

        log.append_each(topic, [{"id": 1}], idempotency_key_from="/id")

        self.assertEqual([request.headers["Prefer"] for request in requests], ["keys=as-records"])

    def test_idempotency_key_in_each_value(self):
        topic, values = self.topic(partitions=2), [{"id": n, "name": "müller"} for n in range(4)]
        self.assertEqual(self.log.append_each(topic, values[:2], idempotency_key_from="/id", partition=1).count, 2)
        options = {"partition": 1, "key": "a&b", "unchecked": True}
        again = self.log.append_each(topic, reversed(values), idempotency_key_from="each:/id", **options)
        self.assertEqual(again, EachAck(1, 2, 2, 2))
        self.assertEqual([(r.key, r.value["id"]) for r in self.log.read(topic, 1, 2)], [("a&b", 3), ("a&b", 2)])
        self.assertEqual(self.log.append_each(topic, ["a", [1], "a"], idempotency_key_from="digest").duplicates, 1)
        self.assertEqual(self.log.append_each(topic, [], idempotency_key_from="/id").count, 0)
        for wrong in ([{"id": 9}, {"name": "no id"}], [b"bytes"], {"id": 9}):
            with self.assertCode("malformed-request"):
                self.log.append_each(topic, wrong, idempotency_key_from="/id")
        self.assertEqual(len(self.values(topic)), 6)

    def test_idempotency_key_of_several_fields(self):
        topic, orders = self.topic(), [{"tenant": tenant, "order": order} for tenant, order in ("a1", "b1", "a2", "a1")]

        self.log.append_each(topic, orders, idempotency_key_from=["/tenant", "each:/order"])
        for wrong in [], {"/tenant", "/order"}, ["/tenant", 1], None:
            with self.assertRaisesRegex(Error, "idempotency_key_from must be"):
                self.log.append_each(topic, orders, idempotency_key_from=wrong)

        self.assertEqual(self.values(topic), orders[:3])

    def test_transaction(self):
        a, b = self.topic("a"), self.topic("b")
        for log in (self.faulty("lost answer", "pass"), self.log):
            with log.transaction("once") as tx:
                tx.send(a, 1)
                tx.send(b, 2)
                tx.send(a, 3)
            self.assertEqual(tx.acks, [Ack(0, 0, True), Ack(0, 0, True), Ack(0, 1, True)])
        with self.assertRaises(RuntimeError):
            tx.send(a, "too late")
        with self.assertRaises(ZeroDivisionError), self.log.transaction() as tx:
            tx.send(a, 4)
            tx.send(a, 1 / 0)
        with self.assertCode("unknown-topic"), self.log.transaction() as tx:
            tx.send(a, 5)
            tx.send("nowhere", 6)
        self.assertEqual((self.values(a), self.values(b)), ([1, 3], [2]))

    def test_value_that_cannot_be_stored(self):
        topic = self.topic(max_batch_bytes=100)
        for value, kind in ((float("nan"), ValueError), ({"a": {1, 2}}, TypeError)):
            with self.assertCode("malformed-request") as raised:
                self.log.append(topic, value)
            self.assertIsInstance(raised.exception, kind)
        with self.assertCode("too-large"):
            self.log.append(topic, "x" * 200)
        self.assertEqual(self.values(topic), [])

    def test_half_an_emoji(self):
        values = [{"cut": "a\ud83d"}, "a\ud83d", "\\ud83d"]
        self.assertEqual(self.values(self.topic(values=values)), values)

    def test_largest_record(self):
        value = bytes(range(256)) * (1 << 17)
        self.assertTrue(self.values(self.topic(values=[value], max_batch_bytes=32 << 20)) == [value])

    def test_admin(self):
        topic = self.topic(partitions=2, retention_ms=5000)
        self.assertEqual(self.log.create_topic(topic)["partitions"], 2)
        with self.assertCode("topic-exists"):
            self.log.create_topic(topic, 3)
        self.assertEqual(self.log.describe_topic(topic)["retentionMs"], 5000)
        self.assertEqual([about["name"] for about in self.log.list_topics(topic)], [topic])
        self.log.delete_topic(topic)
        with self.assertCode("unknown-topic"):
            self.log.delete_topic(topic)
        with self.assertCode("malformed-request"):
            self.log.describe_topic("..")


class ReadTest(Case):
    def test_bytes_and_media_type(self):
        topic = self.topic(values=["text", b"\xff", None])
        self.post(topic, b'{ "a" : 1.0 }\n', "application/json")
        self.post(topic, b"<a/>", "application/xml")
        expected = [
            ("text", b"text", "text/plain; charset=utf-8"),
            (b"\xff", b"\xff", "application/octet-stream"),
            (None, None, None),
            ({"a": 1}, b'{ "a" : 1.0 }\n', "application/json"),
            (b"<a/>", b"<a/>", "application/xml"),
        ]
        for reader in (self.log.read(topic, raw=True), self.log.read_topic(topic, raw=True)):
            records = pickle.loads(pickle.dumps(list(reader)))
            self.assertEqual([(r.value, r.raw, r.content_type) for r in records], expected)
        self.assertEqual(records[4], (0, 4, records[4].timestamp, None, b"<a/>", []))
        self.assertIn("application/xml", repr(records[4]))

    def test_cursor_continues_with_the_next_record(self):
        topic = self.topic(partitions=3, values=range(2500))
        seen, cursor = [], None
        for step in (1, 1, 7, 400, 999, 3, 2000, 1):
            reader = self.log.read_topic(topic, cursor=cursor)
            seen += [record.value for record in islice(reader, step)]
            cursor = reader.cursor
        self.assertEqual(sorted(seen, key=lambda n: n % 3), sorted(range(2500), key=lambda n: n % 3))
        self.assertNotIn("~", cursor)

    def test_starts_and_record_keys(self):
        topic = self.topic(partitions=2, values=range(6))
        self.log.append(topic, "text", key="a&b c")
        self.log.append(topic, "more", key="müller")

        def read(**options):
            return [record.value for record in self.log.read_topic(topic, **options)]

        self.assertEqual((read(key="a&b c"), read(key="müller")), (["text"], ["more"]))
        self.assertEqual((len(read(start=-1)), read(start="latest")), (2, []))
        self.assertEqual(
            (len(read(start=datetime(2020, 1, 1))), read(start=datetime(2200, 1, 1, tzinfo=UTC))), (8, [])
        )

    def test_long_poll_outlasts_the_timeout(self):
        topic, timeouts = self.topic(values=[1]), {}

        def note(request):
            timeouts[query_of(request).get("waitMs")] = request.timeout

        log = self.client(self.server.url, timeout=15, intercept=before(note))
        reader = log.read_topic(topic, follow=True)
        next(reader)
        self.log.append(topic, 2)
        next(reader)
        self.assertEqual((timeouts["0"], timeouts["20000"]), (15, 35))

    def test_follow_through_a_restart(self):
        topic = self.topic(partitions=2, values=["before"])
        reader = self.log.read_topic(topic, follow=True)
        self.assertEqual(next(reader).value, "before")
        self.server.kill()
        self.server.start()
        self.log.append(topic, "after", partition=1)
        self.assertEqual(next(reader).value, "after")


class AutoCreateTest(Case):
    flags = ("--auto-create-topics", "12")

    def test_first_append_creates_the_topic(self):
        self.assertEqual(self.log.send("sent", 1, key="100:48069").result(), Ack(9, 0, False))
        self.assertEqual(self.log.append("appended", 1, key="100:48069"), Ack(9, 0, False))
        named = self.client(self.server.url, producer="importer")
        self.assertEqual(named.place("imported").next_seq, 0)
        self.assertEqual(named.send("imported", 1).result(), Ack(0, 0, False))


class WebhookTest(Case):
    flags = ("--push-allow", "127.0.0.1/32")

    def test_push_to_a_source(self):
        outbox, inbox = self.topic("out"), self.topic("in")
        secret = "whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUgb2YgYSB0ZXN0"
        self.log.set_source(inbox, "standard", secret, keep_headers=["oncelog-topic"])
        self.assertEqual(self.log.describe_source(inbox)["keepHeaders"], ["oncelog-topic"])
        self.log.set_push(outbox, "c", f"{self.server.url}/hooks/{inbox}", [secret], timeout_ms=20_000, concurrency=8)
        self.assertTrue(self.log.pause_push(outbox, "c")["paused"])
        self.assertFalse(self.log.resume_push(outbox, "c")["paused"])
        push = self.log.describe_push(outbox, "c")
        self.assertEqual((push["timeoutMs"], push["concurrency"]), (20_000, 8))
        push = self.log.update_push(outbox, "c", rate=20, concurrency=None, secrets=secret)
        self.assertEqual((push["timeoutMs"], push["concurrency"], push["rate"]), (20_000, 1, 20))
        self.assertFalse(self.log.update_source(inbox, keep_headers=None).get("keepHeaders"))
        self.log.append(outbox, {"n": 1})
        event = next(self.log.read_topic(inbox, follow=True))
        self.assertEqual((event.value, self.log.find_event(inbox, event.key)["offset"]), ({"n": 1}, 0))
        self.log.delete_push(outbox, "c")
        self.log.delete_source(inbox)
        with self.assertCode("unknown-push"):
            self.log.describe_push(outbox, "c")
        with self.assertCode("unknown-source"):
            self.log.describe_source(inbox)


class ConsumerTest(Case):
    def test_scheduled(self):
        topic = self.log.close_topic(self.topic())["name"]
        self.log.work(topic, "c", print)
        marks = [self.log.set_scheduled(topic, "c", mark).get("scheduled", False) for mark in (True, False)]
        self.assertEqual(marks, [True, False])


class AccessTest(Case):
    scopes = ("admin", "consume", "produce")

    def test_wrong_scope(self):
        topic = self.topic(values=[1])
        with self.assertCode("forbidden"):
            self.client(self.server.url, token=self.server.tokens["produce"]).work(topic, "c", print)
        reader = self.client(self.server.url, token=self.server.tokens["consume"])
        with self.assertCode("forbidden"):
            reader.append(topic, 2)
        for _ in range(2):  # the record comes again
            with self.assertCode("forbidden"):
                reader.transform(topic, "c", lambda record, tx: tx.send(topic, 2))
        self.assertEqual(self.values(topic), [1])

    def test_token_files(self):
        topic, file = self.topic(), Path(self.server.folder.name, "token")
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            file.write_text(self.server.tokens["consume"] + "\r\n\r\n", encoding)
            for token in (file, file.read_bytes(), file.read_text("utf-16" if encoding == "utf-16" else "utf-8")):
                self.assertEqual(self.client(self.server.url, token=token).describe_topic(topic)["name"], topic)

    def test_values_from_env_files(self):
        topic, token = self.topic(), self.server.tokens["consume"]
        for form in ('"%s"', " '%s'\r\n", "ONCELOG_TOKEN=%s", '# shop\r\n\r\nexport TOKEN="%s" # until May\r\n'):
            log = self.client(f' "{self.server.url}"\n', token=form % token)
            self.assertEqual(log.describe_topic(topic)["name"], topic)
        self.assertNotIn("Authorization", self.client(self.server.url, token='""')._server.http._headers)
        with self.assertRaises(ValueError):
            self.client(self.server.url, token=f"OLD={token}\nNEW={token}")
        for foreign in ('"secret"', "NAME=secret", "#secret"):
            with self.assertLogs("oncelog") as said:
                log = self.client(self.server.url, token=foreign)
            self.assertEqual(log._server.http._headers["Authorization"], f"Bearer {foreign}")
            self.assertNotIn("secret", said.output[0])

    def test_https_to_an_http_port(self):
        with self.assertNoLogs("oncelog"), self.assertCode("unreachable") as raised:
            self.client(self.server.url.replace("http", "https"), give_up_after=5).list_topics()
        self.assertEqual((raised.exception.retryable, raised.exception.outcome), (False, "not-applied"))

    def test_password_in_the_url(self):
        def redirect(request):
            self.assertEqual(request.headers["Authorization"], "Basic eDpzZWNyZXQ=")
            return respond(301, headers={"Location": "/elsewhere"})

        def refuse(request):
            raise refused()

        for answer in (redirect, refuse):
            log = self.client("http://x:secret@oncelog.test", intercept=answering(answer), give_up_after=0)
            with self.assertRaises(Error) as raised:
                log.append("t", 1)
            self.assertNotIn("secret", str(raised.exception))
