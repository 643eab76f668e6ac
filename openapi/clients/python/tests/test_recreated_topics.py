"""A client outlives a topic that another program deletes and creates again, or that a rollback shrinks."""

import time
from unittest import mock

from intercepts import after, before, json_of, respond
from test_calls import Case
from test_positions import RollbackCase

from oncelog import Client, Error
from oncelog._record import partition_of
from oncelog._topics import TopicMetadata, _reconcile

KEYS = [str(n) for n in range(12)]
KEY_OF_LAST_PARTITION = next(key for key in KEYS if partition_of(key, 3) == 2)


def send(log, topic, key):
    outcome = log.send(topic, 1, key=key)
    log.flush()
    return outcome.result()


def append(log, topic, key):
    return log.append(topic, 1, key=key)


def transact(log, topic, key):
    with log.transaction() as tx:
        tx.send(topic, 1, key=key)
    return tx.acks[0]


class Gateway:
    """Describes topics as a gateway does, and with `stale_count` partitions if that is set."""

    stale_count = None
    topic_id = None
    lookups = 0
    refuses_writes = False

    def __call__(self, request, send):
        if self.refuses_writes and request.method == "POST":
            return respond(404, json={"code": "unknown-partition", "detail": "none", "outcome": "not-applied"})

        response = send(request)
        if request.method != "GET" or request.path.count("/") != 2:
            return response

        self.lookups += 1
        about = json_of(response)
        about["isGateway"] = True
        about["id"] = self.topic_id or about["id"]
        return respond(200, json={**about, "partitions": self.stale_count or about["partitions"]})


class StoppedClockCase(Case):
    def setUp(self):
        super().setUp()
        self.now = time.monotonic()
        clock = mock.patch("oncelog._topics.time", mock.Mock(monotonic=lambda: self.now))
        clock.start()
        self.addCleanup(clock.stop)

    def assert_spread_over(self, partitions, log, topic):
        got = [send(log, topic, key).partition for key in KEYS]
        self.assertEqual(got, [partition_of(key, partitions) for key in KEYS])


class RecreatedTopicTest(StoppedClockCase):
    def setUp(self):
        super().setUp()
        self.gateway = Gateway()

    def test_writes_to_a_gateway_use_the_lower_count_after_one_refusal(self):
        for write in send, transact:
            with self.subTest(write.__name__):
                topic, log = self.topic(write.__name__, 3), self.client(self.server.url, intercept=Gateway())
                write(log, topic, KEY_OF_LAST_PARTITION)

                self.log.delete_topic(topic)
                self.log.create_topic(topic, 2)
                with self.assertCode("unknown-partition"):
                    write(log, topic, KEY_OF_LAST_PARTITION)
                write(log, topic, KEY_OF_LAST_PARTITION)
                self.assert_spread_over(2, log, topic)

    def test_append_uses_a_new_count_at_once(self):
        topic = self.topic(partitions=3)
        for partitions in 2, 5:
            append(self.log, topic, KEY_OF_LAST_PARTITION)
            self.http.delete(f"/topics/{topic}").raise_for_status()
            self.http.put(f"/topics/{topic}", json={"partitions": partitions}).raise_for_status()

            got = [append(self.log, topic, key).partition for key in KEYS]

            self.assertEqual(got, [partition_of(key, partitions) for key in KEYS])

    def test_send_follows_an_append_to_added_partitions(self):
        topic = self.topic(partitions=1)
        send(self.log, topic, KEY_OF_LAST_PARTITION)
        self.http.patch(f"/topics/{topic}", json={"partitions": 3}).raise_for_status()

        got = [write(self.log, topic, KEY_OF_LAST_PARTITION).partition for write in (append, send, transact)]

        self.assertEqual(got, [2, 2, 2])

    def test_write_to_a_deleted_topic_drops_its_count(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url)
        self.assert_spread_over(3, log, topic)

        self.log.delete_topic(topic)
        with self.assertCode("unknown-topic"):
            send(log, topic, "0")
        self.log.create_topic(topic, 5)
        self.assert_spread_over(5, log, topic)

    @mock.patch("oncelog._topics._MAX_AGE", 1)
    def test_stale_response_does_not_lower_the_count(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url, intercept=self.gateway)
        self.assert_spread_over(3, log, topic)

        self.gateway.stale_count = 2
        self.now += 2
        self.assert_spread_over(3, log, topic)
        self.now += 3600
        self.assert_spread_over(3, log, topic)

        self.gateway.topic_id = "of a new topic"
        self.now += 2
        self.assert_spread_over(2, log, topic)

    def test_stale_refusal_does_not_move_keys(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url, intercept=self.gateway)
        self.assert_spread_over(3, log, topic)

        self.gateway.stale_count = 2
        for _ in range(2):
            self.gateway.refuses_writes = True
            with self.assertCode("unknown-partition"):
                send(log, topic, KEY_OF_LAST_PARTITION)
            self.gateway.refuses_writes = False
            self.assert_spread_over(3, log, topic)
            self.now += 3600

    def test_missing_topic_of_a_gateway_keeps_a_recent_count(self):
        known = _reconcile(None, TopicMetadata(6, 1, 0, in_kafka=True, topic_id="a"))
        missing = TopicMetadata(3, 1, 0, in_kafka=True, exists=False)
        self.assertEqual(_reconcile(known, missing).partitions, 6)
        self.now += 61
        self.assertEqual(_reconcile(known, missing).partitions, 3)

    def shrunk_destination(self):
        """Returns a client, a closed topic with one record, and a topic that has fewer partitions than it knows."""
        source, destination = self.topic("-in"), self.topic("-out", 3)
        log = self.client(self.server.url)
        append(log, source, KEY_OF_LAST_PARTITION)
        append(log, destination, KEY_OF_LAST_PARTITION)
        self.log.close_topic(source)

        self.log.delete_topic(destination)
        self.log.create_topic(destination, 2)
        return log, source, destination

    def test_transform_outlives_its_destination(self):
        log, source, out = self.shrunk_destination()
        log.transform(source, "c", lambda record, tx: tx.send(out, "result", key=record.key))
        self.log.close_topic(out)
        self.assertEqual(self.values(out), ["result"])

    def test_worker_outlives_its_dead_letter_topic(self):
        log, source, dead = self.shrunk_destination()
        log.work(source, "c", lambda _: 1 / 0, dead_letter_topic=dead, max_attempts=1)
        self.log.close_topic(dead)
        self.assertEqual(self.values(dead), [1])

    def test_wrong_partition_number_keeps_the_count(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url, intercept=self.gateway)
        with self.assertCode("unknown-partition"):
            log.append(topic, 1, partition=3)
        self.assert_spread_over(3, log, topic)
        self.assertEqual(self.gateway.lookups, 1)


class AutoCreateTest(StoppedClockCase):
    """The server would create the topic with one partition, but not within ten minutes of its deletion."""

    flags = ("--auto-create-topics", "1")

    def test_keys_stay_in_a_topic_that_returns(self):
        for write in send, append, transact:
            with self.subTest(write.__name__):
                topic, log = self.topic(write.__name__, 3), self.client(self.server.url)
                write(log, topic, KEY_OF_LAST_PARTITION)
                self.now += 61

                self.log.delete_topic(topic)
                for _ in range(3):
                    with self.assertRaisesRegex(Error, "unknown-(topic|partition)"):
                        write(log, topic, KEY_OF_LAST_PARTITION)
                self.log.create_topic(topic, 3)

                self.assertEqual(write(log, topic, KEY_OF_LAST_PARTITION).partition, 2)

    def test_send_creates_a_deleted_topic_again_after_a_restart(self):
        """The restart ends the pause in which no append creates the topic."""
        topic, log = self.topic(partitions=3), self.client(self.server.url)
        send(log, topic, KEY_OF_LAST_PARTITION)
        self.log.delete_topic(topic)
        self.server.kill()
        self.server.start()

        self.assert_spread_over(1, log, topic)

    def test_no_record_is_routed_while_the_server_would_not_create_its_topic(self):
        """The topic could return between the lookup and the write, and would then accept the wrong partition."""
        topic, methods = self.topic(partitions=3), []
        log = self.client(self.server.url, intercept=before(lambda request: methods.append(request.method)))
        self.log.delete_topic(topic)

        for write in send, append, transact:
            with self.assertCode("unknown-topic"):
                write(log, topic, KEY_OF_LAST_PARTITION)

        self.assertEqual(methods, ["GET"] * 3)

    def test_import_routes_no_record_while_the_server_would_not_create_its_topic(self):
        topic = self.topic(partitions=3)
        self.log.delete_topic(topic)

        def create_again(_, response):
            if response.status == 404:
                self.log.create_topic(topic, 3)

        with self.assertCode("unknown-topic"):
            with Client(self.server.url, producer=topic, resume=True, intercept=after(create_again)) as log:
                send(log, topic, KEY_OF_LAST_PARTITION)

        self.assertEqual(self.values(topic), [])

    def test_deleted_topic_does_not_stop_a_named_producer_in_others(self):
        deleted, other = self.name + "-deleted", self.name + "-other"
        log = self.client(self.server.url, producer=self.name)
        send(log, deleted, None)
        self.now += 2

        self.log.delete_topic(deleted)
        with self.assertCode("out-of-order-sequence"):
            send(log, deleted, None)

        self.assertEqual(send(log, other, None).offset, 0)


class ShrunkTopicTest(StoppedClockCase, RollbackCase):
    def test_writes_recover_after_a_rollback_to_fewer_partitions(self):
        writes = {self.topic(write.__name__, 2): write for write in (send, transact)}
        self.snapshot()
        log = self.client(self.server.url)
        for topic, write in writes.items():
            self.http.patch(f"/topics/{topic}", json={"partitions": 3}).raise_for_status()
            self.assertEqual(write(log, topic, KEY_OF_LAST_PARTITION).partition, 2)

        self.roll_back()

        for topic, write in writes.items():
            with self.subTest(write.__name__):
                write(log, topic, KEY_OF_LAST_PARTITION)
                got = [write(log, topic, key).partition for key in KEYS]
                self.assertEqual(got, [partition_of(key, 2) for key in KEYS])
