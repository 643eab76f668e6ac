"""A client outlives a topic that another program deletes and creates again."""

import time
from unittest import mock

import httpx
from test_calls import Case

from oncelog._record import partition_of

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


class Gateway(httpx.HTTPTransport):
    """Describes topics without their creation time, and with `stale_count` partitions if that is set."""

    stale_count = None
    lookups = 0
    refuses_writes = False

    def handle_request(self, request):
        if self.refuses_writes and request.method == "POST":
            return httpx.Response(404, json={"code": "unknown-partition", "detail": "none", "outcome": "not-applied"})

        response = super().handle_request(request)
        if request.method != "GET" or request.url.path.count("/") != 2:
            return response

        self.lookups += 1
        response.read()
        about = response.json()
        del about["createdAt"]
        return httpx.Response(200, json={**about, "partitions": self.stale_count or about["partitions"]})


class RecreatedTopicTest(Case):
    def setUp(self):
        super().setUp()
        self.now = time.monotonic()
        clock = mock.patch("oncelog._topics.time", mock.Mock(monotonic=lambda: self.now))
        clock.start()
        self.addCleanup(clock.stop)
        self.gateway = Gateway()

    def assert_spread_over(self, partitions, log, topic):
        got = [send(log, topic, key).partition for key in KEYS]
        self.assertEqual(got, [partition_of(key, partitions) for key in KEYS])

    def test_writes_use_the_lower_count_after_one_refusal(self):
        for write in send, append, transact:
            for kind, options in ("server", {}), ("gateway", {"transport": Gateway()}):
                with self.subTest(write=write.__name__, kind=kind):
                    topic, log = self.topic(write.__name__ + kind, 3), self.client(self.server.url, **options)
                    write(log, topic, KEY_OF_LAST_PARTITION)

                    self.log.delete_topic(topic)
                    self.log.create_topic(topic, 2)
                    with self.assertCode("unknown-partition"):
                        write(log, topic, KEY_OF_LAST_PARTITION)
                    write(log, topic, KEY_OF_LAST_PARTITION)
                    self.assert_spread_over(2, log, topic)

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
        topic, log = self.topic(partitions=3), self.client(self.server.url, transport=self.gateway)
        self.assert_spread_over(3, log, topic)

        self.gateway.stale_count = 2
        self.now += 2
        self.assert_spread_over(3, log, topic)
        self.now += 60  # no response is stale for this long
        self.assert_spread_over(2, log, topic)

    def test_count_recovers_from_a_stale_refusal(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url, transport=self.gateway)
        self.assert_spread_over(3, log, topic)

        self.gateway.stale_count, self.gateway.refuses_writes = 2, True
        with self.assertCode("unknown-partition"):
            send(log, topic, KEY_OF_LAST_PARTITION)
        self.gateway.refuses_writes = False
        self.assert_spread_over(2, log, topic)

        self.gateway.stale_count = None
        self.now += 2
        self.assert_spread_over(3, log, topic)

    def test_wrong_partition_number_keeps_the_count(self):
        topic, log = self.topic(partitions=3), self.client(self.server.url, transport=self.gateway)
        with self.assertCode("unknown-partition"):
            log.append(topic, 1, partition=3)
        self.assert_spread_over(3, log, topic)
        self.assertEqual(self.gateway.lookups, 1)
