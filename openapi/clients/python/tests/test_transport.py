"""The HTTP transport: its connections, and exceptions that httpx does not know."""

import itertools
import signal
import ssl
import threading
import time
from contextlib import ExitStack
from unittest import mock

import httpcore
import httpx
from ports import reserved_port
from test_calls import Case

from oncelog import Ack


class TimeLimit(Exception):
    pass


class BrokenStream(httpx.SyncByteStream):
    def __iter__(self):
        raise TypeError("a race")


class TransportTest(Case):
    def through(self, handle, **options):
        return self.client(self.server.url, transport=httpx.MockTransport(handle), **options)

    def test_unexpected_exception_counts_as_a_lost_response(self):
        """It comes after the server has stored the batch: once from the request, and once from the response's body."""
        topic, attempts, real = self.topic(), itertools.count(), httpx.HTTPTransport()
        self.addCleanup(real.close)

        def handle(request):
            response = real.handle_request(request)
            response.read()
            attempt = next(attempts) if request.url.path.endswith("/batches") else None
            if attempt == 0:
                raise TypeError("a race")
            return httpx.Response(200, stream=BrokenStream()) if attempt == 1 else response

        self.assertEqual(self.through(handle).send(topic, 1).result(), Ack(0, 0, True))
        self.assertEqual(self.values(topic), [1])

    def test_unexpected_exception_is_named_when_the_client_gives_up(self):
        with self.assertCode("unreachable") as raised:
            self.through(lambda _: 1 / 0, give_up_after=0).list_topics()
        self.assertIn("ZeroDivisionError", str(raised.exception))
        self.assertEqual(raised.exception.outcome, "unknown")

    def test_exceptions_of_hooks_and_of_a_closed_client_are_not_retried(self):
        for event in "request", "response":
            with self.assertRaises(ZeroDivisionError):
                self.client(self.server.url, give_up_after=0, event_hooks={event: [lambda _: 1 / 0]}).list_topics()
        closed = self.client(self.server.url, give_up_after=0)
        closed.close()
        with self.assertRaisesRegex(RuntimeError, "closed"):
            closed.list_topics()

    def test_exception_of_a_signal_handler_ends_a_request(self):
        """That is how Celery's soft time limit works."""

        def with_names(number, frame):
            raise TimeLimit

        def with_varargs(*_):
            raise TimeLimit

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
        log = self.through(lambda _: signal.raise_signal(signal.SIGUSR1), give_up_after=0)
        for handler in with_names, with_varargs:
            signal.signal(signal.SIGUSR1, handler)
            with self.assertRaises(TimeLimit):
                log.list_topics()

    def test_connections_are_reused_beside_many_readers(self):
        idle, busy, waiting, opened = self.topic("-idle"), self.topic(), set(), []

        def trace(event, _):
            if event == "connection.connect_tcp.started" and threading.current_thread() is threading.main_thread():
                opened.append(event)
            elif event == "http11.receive_response_headers.started":
                waiting.add(threading.current_thread())

        def watch(request):
            if request.method == "POST" or int(request.url.params.get("waitMs", 0)):
                request.extensions["trace"] = trace

        log = self.client(self.server.url, event_hooks={"request": [watch]})
        readers = [threading.Thread(target=lambda: list(log.read(idle, follow=True)), daemon=True) for _ in range(101)]
        for reader in readers:
            reader.start()
        deadline = time.monotonic() + 120
        while len(waiting) < len(readers):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        for n in range(30):
            log.append(busy, n)
        self.log.close_topic(idle)
        for reader in readers:
            reader.join()
        self.assertLess(len(opened), 15)


class ManyConnectionsTest(Case):
    def open_connections(self, log, count):
        """Returns the sockets of so many idle connections."""
        with ExitStack() as stack:
            responses = [stack.enter_context(log._server.http.stream("GET", "/limits")) for _ in range(count)]
            for response in responses:
                response.read()
        return [response.extensions["network_stream"].get_extra_info("socket") for response in responses]

    def test_request_does_not_look_at_other_connections(self):
        """The server stands in for the proxy, because it takes requests with a whole URL too."""
        context = ssl.create_default_context()
        context.load_cert_chain = mock.Mock()
        for options in [
            {},
            {"verify": False},
            {"verify": context, "cert": ("client.crt", "client.key")},
            {"proxy": self.server.url},
            {"trust_env": False},
        ]:
            with self.subTest(options):
                log = self.client(self.server.url, **options)
                self.open_connections(log, 20)

                connection = httpcore.HTTP11Connection
                with mock.patch.object(connection, "is_idle", autospec=True, side_effect=connection.is_idle) as is_idle:
                    log.list_topics()
                self.assertEqual(len({call.args[0] for call in is_idle.call_args_list}), 1)
        context.load_cert_chain.assert_called_once()

    def test_proxy_option_is_used(self):
        with reserved_port() as unused, self.assertCode("unreachable"):
            self.client(self.server.url, proxy=f"http://127.0.0.1:{unused}", give_up_after=0).list_topics()

    def test_limits_of_the_program_apply(self):
        log = self.client(self.server.url, limits=httpx.Limits(max_connections=2), timeout=httpx.Timeout(30, pool=0.01))
        with self.assertRaises(httpx.PoolTimeout):
            self.open_connections(log, 3)

    def test_spare_connections_expire_and_close_ends_the_rest(self):
        *spare, _ = self.open_connections(self.log, 5)
        with mock.patch("oncelog._transport.connections.KEEPALIVE", 0):
            [used] = self.open_connections(self.log, 1)
        self.assertEqual([one.fileno() for one in spare], [-1] * 4)

        self.log.close()
        self.assertEqual(used.fileno(), -1)
