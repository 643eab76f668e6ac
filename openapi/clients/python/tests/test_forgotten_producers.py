"""What becomes of a batch when the server has let its producer expire, or has lost the producer's id."""

import itertools
from contextlib import suppress

import httpx
from intercepts import lost, respond
from test_guarantees import WarningsCase

from oncelog import Error


class Proxy:
    """Treats each of the next batches with one of `faults`, which gets a function that passes the request on."""

    def __init__(self):
        self.faults = iter(())

    def __call__(self, request, send):
        fault = next(self.faults, None) if request.path.endswith("/batches") else None
        return fault(lambda: send(request)) if fault else send(request)


def refusal(code, **problem):
    return lambda _: respond(409, json={"code": code, "detail": "", "outcome": "not-applied", **problem})


def unavailable(_):
    return respond(503)


def too_large(_):
    return respond(413)


class ForgottenProducerTest(WarningsCase):
    def setUp(self):
        super().setUp()
        self.topic(partitions=2)
        self.proxy = Proxy()
        self.sender = self.client(self.server.url, intercept=self.proxy)

    def send(self, value, *faults, partition=0):
        """Returns the code and the outcome of the record's error, or None if it is acknowledged."""
        self.proxy.faults = itertools.chain(faults, self.proxy.faults)
        error = self.sender.send(self.name, value, partition=partition).exception()
        with suppress(Error):
            self.sender.flush()
        return error and (error.code, error.outcome)

    def expire(self, partition=0):
        url = f"{self.server.url}/topics/{self.name}/partitions/{partition}/producers"
        for producer in httpx.get(url).json()["items"]:
            httpx.delete(f"{url}/{producer['pid']}").raise_for_status()

    def store_and_expire(self, pass_on):
        pass_on()
        self.expire()
        raise lost()

    def test_stored_batch_keeps_an_unknown_outcome_after_a_413(self):
        self.assertEqual(self.send("first", self.store_and_expire, too_large), ("foreign-answer", "unknown"))
        self.assertIsNone(self.send("second"))
        self.assertEqual(self.send("third", self.store_and_expire, too_large), ("foreign-answer", "unknown"))
        self.assertEqual(self.values(self.name), ["first", "second", "third"])

    def test_missing_batch_is_not_applied_after_a_413(self):
        self.send("first")
        self.expire()
        self.assertEqual(self.send("second", unavailable, too_large), ("foreign-answer", "not-applied"))

    def test_batch_is_sent_again_if_the_expiry_proves_it_missing(self):
        self.send("first")
        self.expire()
        self.assertIsNone(self.send("second", unavailable))
        self.assertIsNone(self.send("third", self.store_and_expire))
        self.assertEqual(self.values(self.name), ["first", "second", "third"])

    def test_batch_is_not_sent_again_if_the_expiry_proves_nothing(self):
        forgotten = refusal("producer-expired", lastEpoch=0, lastSeq=None)
        self.assertEqual(self.send("first", self.store_and_expire, forgotten), ("producer-expired", "unknown"))
        self.assertEqual(self.values(self.name), ["first"])

    def test_batch_gets_a_second_new_id_after_a_rollback(self):
        self.send("first id", partition=0)
        self.send("first id", partition=1)
        self.expire(partition=1)
        self.send("second id", partition=1)

        gap, lost_id = refusal("out-of-order-sequence", expectedSeq=0), refusal("unknown-producer-id")
        self.assertIsNone(self.send("third id", gap, lost_id))
        self.assertEqual([record.value for record in self.log.read(self.name, 0)], ["first id", "third id"])
        self.assertEqual(self.warnings("trying again"), [])

    def test_many_new_ids_give_one_warning(self):
        self.assertIsNone(self.send("first", *[refusal("unknown-producer-id")] * 4))
        self.assertEqual(len(self.warnings("with a new producer id")), 1)

    def test_new_ids_end_at_the_deadline(self):
        self.sender = self.client(self.server.url, intercept=self.proxy, give_up_after=0.5)
        self.proxy.faults = itertools.repeat(refusal("unknown-producer-id"))
        self.assertEqual(self.send("first"), ("unknown-producer-id", "not-applied"))
