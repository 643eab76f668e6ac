"""What a replaced producer can still write, and what the client says when the server has lost acknowledged records."""

import asyncio
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from logging import WARNING
from pathlib import Path
from unittest import mock

from intercepts import after, before, lost
from test_calls import Case

from oncelog import AsyncClient, Client, Error, Request, Response
from oncelog._runtime.logs import await_reports


def transact(log: Client, topic: str, value: object) -> None:
    with log.transaction() as tx:
        tx.send(topic, value)


def pose_as_gateway(_: Request, response: Response) -> None:
    """A hook for `after`. It describes topics as a gateway does."""
    response.body = response.body.replace(b'"createdAt"', b'"isGateway":true,"other"')


class WarningsCase(Case):
    def setUp(self) -> None:
        super().setUp()
        await_reports(30)
        patch = mock.patch("oncelog._runtime.logs.logger")
        self.logger = patch.start()
        self.addCleanup(patch.stop)

    def warnings(self, containing: str) -> list[str]:
        await_reports(30)
        calls = [call.args for call in self.logger.log.call_args_list]
        return [text % tuple(values) for level, text, *values in calls if level == WARNING and containing in text]


class FenceTest(WarningsCase):
    def named(self, intercept=None) -> Client:
        return self.client(self.server.url, producer=self.name, intercept=intercept)

    def take_over(self) -> None:
        self.http.put(f"/producers/{self.name}").raise_for_status()

    def test_replaced_producer_cannot_send_append_or_transact(self) -> None:
        topic, old = self.topic(), self.named()
        writes = {
            "send": lambda value: (old.send(topic, value), old.flush()),
            "append": partial(old.append, topic),
            "keyed append": lambda value: old.append(topic, value, idempotency_key=value),
            "transaction": partial(transact, old, topic),
        }
        for kind, write in writes.items():
            write(kind)

        self.take_over()

        for kind, write in writes.items():
            with self.subTest(kind), self.assertCode("producer-fenced"):
                write("too late")
        self.assertEqual((self.values(topic), self.warnings("fenced")), (list(writes), []))

    def test_replaced_async_producer_cannot_send_append_or_transact(self) -> None:
        topic, old = self.topic(), AsyncClient(self.server.url, producer=self.name)

        async def commit(topic: str, value: str) -> None:
            async with old.transaction() as tx:
                tx.send(topic, value)

        asyncio.run(commit(topic, "first"))
        self.take_over()

        for write in old.send, old.append, commit:
            with self.subTest(write.__name__), self.assertCode("producer-fenced"):
                asyncio.run(write(topic, "too late"))
        asyncio.run(old.close())
        self.assertEqual(self.values(topic), ["first"])

    def test_append_with_a_pooled_id_is_fenced(self) -> None:
        topic, old = self.topic(), self.named(after(pose_as_gateway))
        old.place(topic)
        self.take_over()

        with self.assertCode("producer-fenced"):
            old.append(topic, "too late")

    def test_first_transactions_claim_the_name_once(self) -> None:
        requests = []
        topic, old, new = self.topic(), self.named(), self.named(before(requests.append))
        transact(old, topic, "old")

        with ThreadPoolExecutor(4) as threads:
            list(threads.map(partial(transact, new, topic), range(4)))
        new.send(topic, "new").result()

        self.assertEqual([request.method for request in requests].count("PUT"), 1)
        with self.assertCode("producer-fenced") as raised:
            transact(old, topic, "too late")
        self.assertEqual(raised.exception.outcome, "not-applied")

    def test_transaction_is_not_applied_if_its_claim_gets_no_response(self) -> None:
        faults = [lost()]

        def lose_claim(request: Request, _: Response) -> None:
            if request.method == "PUT" and faults:
                raise faults.pop()

        topic = self.topic()
        log = self.client(self.server.url, producer=self.name, give_up_after=0, intercept=after(lose_claim))

        with self.assertCode("unreachable") as raised:
            transact(log, topic, "first")
        transact(log, topic, "second")

        self.assertEqual((raised.exception.outcome, self.values(topic)), ("not-applied", ["second"]))

    def test_transactions_go_on_with_one_warning_if_the_claim_is_refused(self) -> None:
        requests = []
        topic = self.topic()
        log = self.client(self.server.url, producer="not a valid name", intercept=before(requests.append))

        transact(log, topic, 1)
        transact(log, topic, 2)

        self.assertEqual((self.values(topic), len(self.warnings("claim was refused"))), ([1, 2], 1))
        self.assertEqual([request.method for request in requests].count("PUT"), 1)

    def test_transform_append_each_and_close_topic_neither_claim_nor_are_fenced(self) -> None:
        source = self.topic("-in", values=[1])
        self.log.close_topic(source)
        replaced, holder = self.named(), self.named()
        replaced.place(source)
        holder.place(source)

        for kind, log in {"replaced": replaced, "new": self.named()}.items():
            topic = self.topic(kind)
            log.transform(source, kind, lambda _, tx, topic=topic: tx.send(topic, "result"))
            log.append_each(topic, ["each"], idempotency_key_from="digest")
            log.close_topic(topic)
            self.assertEqual(self.values(topic), ["result", "each"], kind)

        transact(holder, self.topic(), "raises if the name was claimed again")

    def test_ignored_fence_gives_one_warning(self) -> None:
        topic, log = self.topic(), self.named(before(lambda request: request.headers.pop("Producer-Fence", None)))

        transact(log, topic, 1)
        log.append(topic, 2)

        self.assertEqual((self.values(topic), len(self.warnings("may not be fenced"))), ([1, 2], 1))

    def test_second_send_or_second_instance_stores_again_but_a_key_does_not(self) -> None:
        topic = self.topic()

        for log in self.log, self.log, self.client(self.server.url):
            log.send(topic, "sent").result()
            log.append(topic, "keyed", idempotency_key="event 1")

        self.assertEqual(self.values(topic), ["sent", "keyed", "sent", "sent"])


class LossTest(WarningsCase):
    def setUp(self) -> None:
        super().setUp()
        self.data, self.copy = (Path(self.server.folder.name, name) for name in ("data", self.name))
        self.topic(partitions=2)

    def send_to_both_partitions(self, count: int) -> None:
        for n in range(2 * count):
            self.log.send(self.name, n, partition=n % 2)
        self.log.flush()

    def copy_disk(self) -> None:
        self.server.kill()
        shutil.copytree(self.data, self.copy)
        self.server.start()

    def roll_back(self) -> None:
        self.server.kill()
        shutil.rmtree(self.data)
        self.copy.rename(self.data)
        self.server.start()

    def keep_3_of_27(self) -> None:
        self.send_to_both_partitions(3)
        self.copy_disk()
        self.send_to_both_partitions(24)
        self.roll_back()

    def keep_only_the_id(self) -> None:
        self.log.send(self.topic("-other"), 0).result()
        self.copy_disk()
        self.send_to_both_partitions(27)
        self.roll_back()

    def expire_producers(self) -> None:
        for partition in 0, 1:
            url = f"/topics/{self.name}/partitions/{partition}/producers"
            for producer in self.http.get(url).json()["items"]:
                self.http.delete(f"{url}/{producer['pid']}").raise_for_status()

    def assert_goes_on(self, reported_loss: int | None) -> None:
        with suppress(Error):  # the outcome is unknown if the first attempt takes a connection from before the restart
            self.send_to_both_partitions(1)
        self.send_to_both_partitions(1)

        warnings = self.warnings("lost acknowledged records")
        self.assertEqual(len(warnings), 1 if reported_loss else 0, warnings)
        for warning in warnings:
            self.assertRegex(warning, rf"^{self.name}, partition [01]: .*\(at least {reported_loss}\)")

    def test_sequence_27_after_2_gives_one_warning(self) -> None:
        self.keep_3_of_27()
        self.assert_goes_on(reported_loss=24)

    def test_expiry_does_not_hide_a_loss(self) -> None:
        self.keep_3_of_27()
        self.expire_producers()
        self.assert_goes_on(reported_loss=24)

    def test_loss_of_the_producer_id(self) -> None:
        self.copy_disk()
        self.send_to_both_partitions(27)
        self.roll_back()
        self.assert_goes_on(reported_loss=27)

    def test_loss_of_all_records(self) -> None:
        self.keep_only_the_id()
        self.assert_goes_on(reported_loss=27)

    def test_gateway_that_expects_sequence_0_proves_no_loss(self) -> None:
        self.log = self.client(self.server.url, intercept=after(pose_as_gateway))
        self.keep_only_the_id()
        self.assert_goes_on(reported_loss=None)

    def test_restart_and_expiry_are_no_loss(self) -> None:
        self.send_to_both_partitions(27)
        self.copy_disk()
        self.expire_producers()
        self.assert_goes_on(reported_loss=None)
