"""Tokens that change: functions, files that are read again, and JWTs that expire."""

import asyncio
import itertools
import os
import signal
import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

from intercepts import lost, respond
from test_calls import Case

from oncelog import AsyncClient, Client, Error


def refusal(retryable):
    problem = {"code": "unauthenticated", "detail": "refused", "outcome": "not-applied", "retryable": retryable}
    return respond(401, json=problem)


def provider_is_away():
    raise ConnectionError("the provider is away")


class Gate:
    """Passes a request on to the server, unless `refuse` returns a response for it."""

    def __init__(self, refuse=lambda _: None):
        self.refuse, self.tokens = refuse, []

    def __call__(self, request, send):
        self.tokens.append(request.headers["Authorization"].removeprefix("Bearer "))
        return self.refuse(request) or send(request)


class TokenOutageTest(Case):
    def check_every_use(self, log):
        source, target, handled = self.name, self.name + "-out", []
        for topic in source, target:
            log.create_topic(topic)

        log.send(source, 0).result()
        log.append(source, 1)
        log.append_each(source, [2], idempotency_key_from="digest")
        with log.transaction() as tx:
            tx.send(source, 3)
        log.close_topic(source)

        log.work(source, "worker", lambda record: handled.append(record.value))
        log.transform(source, "transform", lambda record, tx: tx.send(target, record.value))
        followed = [record.value for record in log.read_topic(source, follow=True)]
        self.assertEqual([handled, followed, self.values(target)], [[0, 1, 2, 3]] * 3)

    def test_every_use_outlasts_an_expired_token(self):
        routes, numbers = set(), itertools.count()

        def refuse_each_route_once(request):
            if (route := (request.method, request.path)) not in routes:
                routes.add(route)
                return refusal(retryable=True)

        gate = Gate(refuse_each_route_once)
        self.check_every_use(self.client(self.server.url, token=lambda: f"t{next(numbers)}", intercept=gate))
        self.assertEqual(len(set(gate.tokens)), len(gate.tokens), "each attempt must ask for the token again")

    def test_every_use_outlasts_a_failed_function(self):
        results = itertools.cycle([*[lambda: "t"] * 3, provider_is_away, *[lambda: "t"] * 4, lambda: None])
        self.check_every_use(self.client(self.server.url, token=lambda: next(results)()))

    def test_function_that_has_never_worked_fails_at_once(self):
        functions = {
            "the provider is away": provider_is_away,
            "returned no token": lambda: " ",
            "must return a str, not dict": lambda: {"access_token": "t"},
            "needs AsyncClient": lambda: asyncio.sleep(0, "t"),
        }
        for cause, function in functions.items():
            with self.subTest(cause), self.assertRaisesRegex(Error, cause) as raised:
                self.client(self.server.url, token=function).work("t", "c", print)
            error = raised.exception
            self.assertEqual((error.code, error.outcome, error.retryable), ("unauthenticated", "not-applied", False))

    def test_other_401s_are_not_retried_although_the_token_changes(self):
        for response in refusal(retryable=False), respond(401, body=b"<h1>Sign in</h1>"):
            gate, numbers = Gate(lambda _, response=response: response), map(str, itertools.count())
            with self.assertRaises(Error):
                self.client(self.server.url, token=numbers.__next__, intercept=gate).list_topics()
            self.assertEqual(gate.tokens, ["0"])

    def test_unknown_outcome_stays_unknown(self):
        topic = self.topic()
        writes = lambda log: log.send(topic, 1).result(), lambda log: log.append(topic, 1)
        for write, later_token in itertools.product(writes, [provider_is_away, lambda: "expired"]):
            token = mock.Mock(return_value="valid")

            def lose_the_response(request, token=token, later_token=later_token):
                if request.headers["Authorization"] == "Bearer expired":
                    return refusal(retryable=True)
                if request.path.endswith(("/batches", "/transactions", "/records")):
                    token.side_effect = later_token
                    raise lost()

            log = Client(self.server.url, token=token, give_up_after=0.4, intercept=Gate(lose_the_response))
            with self.assertRaises(Error) as raised, log:
                write(log)
            self.assertEqual(raised.exception.outcome, "unknown", raised.exception)

    @unittest.skipUnless(hasattr(signal, "SIGUSR1"), "it needs signals")
    def test_exception_of_a_signal_handler_is_no_failure_of_the_function(self):
        def time_is_up(*_):
            raise LookupError("time limit")

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, time_is_up))
        with self.assertRaisesRegex(LookupError, "time limit"):
            self.client(self.server.url, token=lambda: signal.raise_signal(signal.SIGUSR1)).list_topics()


class TokenFileTest(Case):
    def test_file_is_read_again(self):
        file, gate = Path(tempfile.mkdtemp(dir=self.server.folder.name), "token"), Gate()
        file.write_text("first\n")
        log = self.client(self.server.url, token=file, intercept=gate)

        contents = [b"first", b"other", b"", b"two words", None, "wide\r\n".encode("utf-16"), b'TOKEN="eyJa.b.c"']
        for content in contents:
            file.unlink() if content is None else file.write_bytes(content)
            log.list_topics()
        self.assertEqual(gate.tokens, ["first", "other", "other", "other", "other", "wide", "eyJa.b.c"])

    def test_password_in_the_url_takes_the_place_of_any_token(self):
        for token in "t", lambda: "t":
            gate = Gate()
            self.client(f"http://a:b@{self.server.listen}", token=token, intercept=gate).list_topics()
            self.assertEqual(gate.tokens, ["Basic YTpi"])

    @unittest.skipUnless(hasattr(os, "mkfifo"), "it needs pipes")
    def test_pipe_is_read_once(self):
        pipe, gate = Path(self.server.folder.name, "pipe"), Gate()
        os.mkfifo(pipe)
        threading.Thread(target=pipe.write_text, args=["piped"], daemon=True).start()

        log = self.client(self.server.url, token=pipe, intercept=gate)
        log.list_topics(), log.list_topics()
        self.assertEqual(gate.tokens, ["piped", "piped"])


class AsyncTokenTest(Case):
    def async_client(self, token):
        log = AsyncClient(self.server.url, token=token)
        self.addCleanup(log._client.close)
        return log

    def test_function_runs_on_the_loop_of_each_use(self):
        topic, loops = self.topic(values=[1]), set()

        async def token():
            loops.add(asyncio.get_running_loop())
            return "t"

        async def check(use):
            loops.clear()
            await use()
            self.assertEqual(loops, {asyncio.get_running_loop()})

        log = self.async_client(token)
        reader = log.read_topic(topic)
        for use in reader.__anext__, log.list_topics, lambda: log.send(topic, 2):
            asyncio.run(check(use))

    def test_plain_function_does_not_block_the_loop(self):
        threads = set()
        log = self.async_client(lambda: threads.add(threading.current_thread()) or "t")
        asyncio.run(log.list_topics())
        self.assertEqual((len(threads), threading.current_thread() in threads), (1, False))

    def test_record_is_stored_if_the_loop_ends_during_the_first_call(self):
        topic, called = self.topic(), threading.Event()

        async def token():
            if not called.is_set():
                called.set()
                await asyncio.sleep(60)
            return "t"

        async def main():
            asyncio.ensure_future(log.send(topic, 1))
            await asyncio.to_thread(called.wait, 60)

        log = self.async_client(token)
        asyncio.run(main())
        log._client.flush()
        self.assertEqual(self.values(topic), [1])

    def test_function_that_awaits_a_cancelled_task_is_retried_on_the_loop(self):
        topic, loops, cancelled_calls = self.topic(), set(), iter([False, True, True])

        async def token():
            loops.add(asyncio.get_running_loop())
            if next(cancelled_calls, False):
                refresh = asyncio.ensure_future(asyncio.sleep(60))
                refresh.cancel()
                await refresh
            return "t"

        async def main():
            await log.list_topics()
            await asyncio.wait_for(log.send(topic, 1), 20)
            self.assertEqual(loops, {asyncio.get_running_loop()})

        log = self.async_client(token)
        asyncio.run(main())
        self.assertEqual(self.values(topic), [1])

    def test_function_that_hangs_is_given_up(self):
        log = self.async_client(lambda: asyncio.sleep(60))
        with mock.patch("oncelog._async_token._TIMEOUT", 0.05), self.assertRaisesRegex(Error, "not returned in time"):
            asyncio.run(log.list_topics())

    def test_client_refuses_an_asynchronous_function(self):
        async def token():
            return "t"

        with self.assertRaisesRegex(TypeError, "needs AsyncClient"):
            Client(self.server.url, token=token)


class TokenNameTest(Case):
    scopes = ("admin", "produce")

    def test_token_of_another_name_fails_a_batch_and_the_producer_goes_on(self) -> None:
        topic, file = self.topic(), Path(self.server.folder.name, "token")
        file.write_text(self.server.tokens["admin"])
        log = self.client(self.server.url, token=file)
        log.send(topic, "before").result()

        file.write_text(self.server.tokens["produce"])
        with self.assertCode("forbidden"):
            log.send(topic, "refused")
            log.flush()
        log.send(topic, "after").result()
        self.assertEqual(self.values(topic), ["before", "after"])

    def test_line_feed_after_a_functions_token_is_removed(self) -> None:
        log = self.client(self.server.url, token=lambda: self.server.tokens["produce"] + "\n")
        self.assertEqual(log.append(self.topic(), 1).offset, 0)
