"""Workers with `concurrency`."""

import asyncio
import contextvars
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from unittest import mock

import httpx
import test_worker
from intercepts import json_of, respond

from oncelog import AsyncClient
from oncelog._limits import Limits
from oncelog._worker.claim_policy import ClaimPolicy
from oncelog._worker.serial import SerialDispatcher


class Case(test_worker.Case):
    def keyed(self, keys, partitions=1, suffix=""):
        """Creates a topic with a record for each key. Its value is its number."""
        topic = self.topic(suffix, partitions)
        for n, key in enumerate(keys):
            self.log.send(topic, n, key=key)
        self.log.flush()
        return topic

    def background(self, topic, handler, log=None, **options):
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown)
        self.addCleanup(self.stop.set)
        return pool.submit((log or self.log).work, topic, "c", handler, stop=self.stop, **{"concurrency": 4, **options})

    def wait_for(self, condition):
        while not condition():
            self.assertFalse(self.stop.wait(0.02), "the time is up")

    def progress(self, topic):
        partitions = self.http.get(f"/topics/{topic}/consumers/c").json().get("partitions", [])
        return [(p["nextOffset"], p.get("done", "")) for p in partitions]

    def intercepted(self, change):
        """Returns a client whose requests go to `change` first, with a function that passes them on."""
        return self.client(self.server.url, intercept=lambda request, send: change(request, lambda: send(request)))


class CommitTest(Case):
    def test_position_is_committed_alone_if_the_ranges_are_refused(self):
        topic, refused = self.keyed("abc"), []

        def refuse_ranges(request, pass_on):
            if b'"done"' not in request.body:
                return pass_on()
            refused.append(request)
            return respond(422, json={"code": "invalid-argument", "detail": "full", "outcome": "not-applied"})

        worker = self.background(topic, lambda record: 1 / (record.key != "b"), self.intercepted(refuse_ranges))
        self.wait_for(lambda: refused and self.progress(topic) == [(1, "")])
        self.assertFalse(worker.done())


class FailureTest(Case):
    def give_up_eight_records(self, most_letters):
        """Returns how many letters each transaction had. A proxy refuses those with more than `most_letters`."""
        topic, dead, sizes, failed = self.keyed("abcdefgh"), self.topic("dead"), [], threading.Barrier(8, timeout=50)
        self.log.close_topic(topic)

        def hold_the_first(request, pass_on):
            if request.path != "/transactions":
                return pass_on()
            self.wait_for(lambda: sum("has failed" in line for line in said.output) == 8)
            sizes.append(letters := request.body.count(b"oncelog-origin"))
            return respond(413) if letters > most_letters else pass_on()

        def handle(_):
            failed.wait()
            raise RuntimeError("no")

        options = {"concurrency": 8, "dead_letter_topic": dead, "max_attempts": 1}
        with self.assertLogs("oncelog") as said:
            self.background(topic, handle, self.intercepted(hold_the_first), **options).result()

        logged = sum("has become a dead letter" in line for line in said.output)
        self.assertEqual((len(self.log.list_dead_letters(topic, "c")["items"]), logged), (8, 8))
        return sizes

    def test_letters_that_are_due_share_a_transaction(self):
        sizes = self.give_up_eight_records(most_letters=8)
        self.assertEqual(sum(sizes), 8)
        self.assertLess(len(sizes), 4)

    def test_letters_are_stored_one_by_one_if_their_transaction_is_refused(self):
        sizes = self.give_up_eight_records(most_letters=1)
        self.assertGreater(max(sizes), 1)
        self.assertEqual(sizes.count(1), 8)

    def test_exit_in_a_handler_commits_the_other_calls(self):
        topic, begun = self.keyed("abc"), []

        def handle(record):
            if record.key == "b":
                self.wait_for(lambda: len(begun) == 2)
                raise SystemExit
            begun.append(record.key)

        with self.assertRaises(SystemExit):
            self.log.work(topic, "c", handle, concurrency=4, stop=self.stop)
        self.assertEqual((self.progress(topic), self.positions(topic)), ([(1, "2")], [(1, None)]))

    def test_worker_ends_when_its_client_is_closed(self):
        topic, log, raised = self.keyed("a"), self.client(self.server.url), []

        def work():
            try:
                log.work(topic, "c", lambda _: log.close(), concurrency=4, stop=self.stop)
            except RuntimeError as error:
                raised.append(str(error))

        worker = threading.Thread(target=work, daemon=True)  # if it never ends, the tests still do
        worker.start()
        self.wait_for(lambda: not worker.is_alive())
        self.assertRegex(raised[0], "closed")


class PromptTest(Case):
    """Each claim and each commit is a write, which takes long with a bucket or on Kafka."""

    def setUp(self):
        super().setUp()
        for limit in ("serial_fetch.KEEP_TIME", "serial_calls.BUSY_AFTER", "pool.KEEP_TIME", "pool.BUSY_AFTER"):
            patch = mock.patch(f"oncelog._worker.{limit}", 50)
            patch.start()
            self.addCleanup(patch.stop)

    def append_to_each(self, topic, value):
        with self.log.transaction() as tx:
            for partition in range(3):
                tx.send(topic, value, partition=partition)

    def test_partitions_that_have_caught_up_need_no_claim(self):
        for concurrency in (1, 4):
            topic, claimed = self.topic(str(concurrency), partitions=3), []

            def note(request, pass_on, claimed=claimed):
                answer = pass_on()
                if request.path.endswith("/claim"):
                    claimed += json_of(answer)["claims"]
                return answer

            worker = self.background(topic, lambda _: None, self.intercepted(note), concurrency=concurrency)
            for n in range(1, 4):
                self.append_to_each(topic, n)
                self.wait_for(lambda topic=topic, n=n: self.progress(topic) == [(n, "")] * 3)
            self.log.close_topic(topic), worker.result()
            self.assertEqual((len(claimed), self.positions(topic)), (3, [(3, None)] * 3))

    def test_idle_worker_holds_nothing(self):
        for concurrency, module in (1, "_worker.serial_fetch"), (4, "_worker.pool"):
            topic = self.topic(module, values=[0])
            with mock.patch(f"oncelog.{module}.KEEP_TIME", 0.2):
                worker = self.background(topic, lambda _: None, concurrency=concurrency)
                self.wait_for(lambda topic=topic: self.positions(topic) == [(1, None)])
            self.assertFalse(worker.done())

    def test_results_of_a_round_share_a_transaction_unless_it_is_refused(self):
        """The handler's first call of a round lasts until the pages of the other partitions have arrived."""
        topic, out, commits = self.topic(partitions=3), self.topic("out", partitions=3), []

        def note(request, pass_on):
            if request.path == "/transactions" and b"appends" in request.body:
                commits.append(len(json_of(request)["commits"]))
                if b'"refused"' in request.body and commits[-1] > 1:
                    return respond(413, json={"code": "too-large", "detail": "", "outcome": "not-applied"})
            return pass_on()

        def handle(record, tx):
            if record.offset and record.offset not in begun:
                begun.add(record.offset), self.wait_for(lambda: len(queues[0].pages()) == 2)
            tx.send(out, record.value)

        begun, queues, log, run = set(), [], self.intercepted(note), SerialDispatcher.run
        with (
            mock.patch.object(SerialDispatcher, "run", lambda loop: queues.append(loop._queue) or run(loop)),
            mock.patch("oncelog._worker.lease.MAX_PAGE_AGE", 50),
            ThreadPoolExecutor(1) as pool,
        ):
            self.addCleanup(self.stop.set)
            pool.submit(log.transform, topic, "c", handle, stop=self.stop)
            for n, value in enumerate(values := ["first", "together", "refused"], 1):
                self.append_to_each(topic, value)
                self.wait_for(lambda n=n: self.progress(topic) == [(n, "")] * 3 and len(queues[0]._kept) == 3)
            self.stop.set()
        self.assertEqual(commits[-6:], [3, 3, 1, 2, 1, 1])
        self.assertEqual([[record.value for record in self.log.read(out, p)] for p in range(3)], [values] * 3)


class ContextTest(Case):
    def test_handler_has_the_context_variables_of_the_caller(self):
        topic, app, seen = self.topic(partitions=2, values=[0]), contextvars.ContextVar("app", default=None), []
        self.log.close_topic(topic), app.set("mine")

        async def handle(_):
            seen.append(app.get())

        async def in_asyncio(consumer, options):
            async with AsyncClient(self.server.url) as log:
                await log.work(topic, consumer, handle, **options)
                await log.work(topic, f"plain-{consumer}", lambda _: seen.append(app.get()), **options)

        for n, options in enumerate([{}, {"concurrency": 2}, {"workers": 2}]):
            self.log.work(topic, f"c{n}", lambda _: seen.append(app.get()), **options)
            asyncio.run(in_asyncio(f"async{n}", options))
        self.assertEqual(seen, ["mine"] * 9)


class RestartTest(Case):
    def test_member_gets_back_its_own_partitions_and_no_others(self):
        for concurrency in (4, 1):
            topic, seen = self.topic(str(concurrency), partitions=3, values=range(3)), []
            url, held = f"{self.server.url}/topics/{topic}/consumers/c/claim", {}
            for member in ("me-0.1", "me-0.1-0.0", "me-1-7.0"):
                answer = httpx.post(url, json={"member": member, "from": "earliest", "ttlMs": 300_000})
                held[member] = answer.json()["claims"][0]["partition"]
            handle = self.until(held["me-0.1"], lambda record, seen=seen: seen.append(record.partition))
            self.log.work(topic, "c", handle, member="me", concurrency=concurrency, stop=self.stop)
            self.assertEqual(seen, [held["me-0.1"]])
            self.assertCountEqual(self.positions(topic), [(1, None), (0, "me-0.1-0.0"), (0, "me-1-7.0")])
            self.stop.clear()


class OptionTest(Case):
    def test_refusals(self):
        topic = self.topic()
        for options in [*({"concurrency": n} for n in (0, 257, 2.5, "2", True)), {"concurrency": 2, "workers": 2}]:
            with self.assertCode("malformed-request"):
                self.log.work(topic, "c", print, **options)
        with self.assertCode("malformed-request"):
            self.log.transform(topic, "c", print, concurrency=2)

    def test_serial_worker_sends_no_ranges(self):
        topic, bodies = self.keyed("ab"), []
        self.log.close_topic(topic)
        log = self.intercepted(lambda request, pass_on: bodies.append(request.body) or pass_on())
        log.work(topic, "c", lambda _: None, concurrency=1)
        commit = {"nextOffset": 2, "generation": mock.ANY, "within": mock.ANY}
        self.assertIn(commit, [json.loads(body) for body in bodies if body])

    def test_more_workers_than_partitions(self):
        topic = self.log.close_topic(self.topic(partitions=2))["name"]
        with self.assertNoLogs("oncelog"):
            self.log.work(topic, "c", print, workers=2)
        with self.assertLogs("oncelog") as said:
            self.log.work(topic, "c", print, workers=5)
        self.assertEqual(len(said.output), 1)
        self.assertRegex(said.output[0], "2 partitions.* 5 workers.*concurrency")


class AsyncTest(Case):
    def test_tasks_and_plain_handlers_fill_all_places(self):
        topic, arrived = self.topic(values=range(100)), []
        self.log.close_topic(topic)
        together = threading.Barrier(100, timeout=50)

        async def main():
            async def handle(record):
                arrived.append(threading.current_thread())
                if len(arrived) == 100:
                    all_here.set()
                await all_here.wait()

            all_here = asyncio.Event()
            async with AsyncClient(self.server.url) as log:
                await log.work(topic, "c", handle, concurrency=100)
                await log.work(topic, "plain", lambda _: together.wait(), concurrency=100, stop=self.stop)

        asyncio.run(asyncio.wait_for(main(), 60))
        self.assertEqual((arrived, together.broken), ([threading.current_thread()] * 100, False))

    def test_cancel_commits_what_is_done_and_counts_no_failure(self):
        topic, dead = self.keyed("abc"), self.topic("dead")

        async def handle(record):
            if record.key == "b":
                await asyncio.Event().wait()

        async def main():
            log = AsyncClient(self.server.url)
            self.addCleanup(log._client.close)
            asyncio.create_task(log.work(topic, "c", handle, concurrency=4, dead_letter_topic=dead, max_attempts=1))
            await asyncio.to_thread(self.wait_for, lambda: self.progress(topic) == [(1, "2")])

        asyncio.run(main())
        self.assertEqual((self.values(dead), self.positions(topic)), ([], [(1, None)]))


class GatewayTest(Case):
    def test_commits_count_as_slow_only_for_serial_workers(self):
        topic = self.topic(values=[0])
        self.log.close_topic(topic)
        gateway = replace(Limits.ask(self.log._server, self.log._server.deadline(), None), is_gateway=True)

        for n, (options, is_slow) in enumerate([({}, True), ({"workers": 2}, True), ({"concurrency": 4}, False)]):
            with (
                self.subTest(options),
                mock.patch.object(Limits, "ask", return_value=gateway),
                mock.patch("oncelog._worker.claim.ClaimPolicy", wraps=ClaimPolicy) as policy,
            ):
                self.log.work(topic, f"c{n}", lambda _: None, stop=self.stop, **options)
                self.assertEqual(policy.call_args.kwargs["on_gateway"], is_slow)
