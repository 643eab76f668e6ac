"""A 421 refuses a connection, so the retry needs another one."""

import logging
import socketserver
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from importlib.util import find_spec

import httpx

from oncelog import Client

logging.getLogger("oncelog").setLevel(logging.ERROR)

TOPIC = b'{"name":"t","partitions":1}'


class HTTP1(socketserver.StreamRequestHandler):
    def handle(self):
        self.server.connections.append(self)
        with suppress(ConnectionError):
            self.serve()

    def status(self):
        if self.server.barrier:
            self.server.barrier.wait()
        if self not in self.server.refused:
            return 200
        self.server.refusals += 1
        return 421

    def serve(self):
        for line in self.rfile:
            if line == b"\r\n":
                self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%b" % (self.status(), len(TOPIC), TOPIC))


class HTTP2(HTTP1):
    def serve(self):
        from h2 import config, connection, events  # noqa: PLC0415 - the oldest Python is tested without it

        peer = connection.H2Connection(config.H2Configuration(client_side=False))
        peer.initiate_connection()
        while data := self.request.recv(65536):
            for event in peer.receive_data(data):
                if isinstance(event, events.StreamEnded):
                    peer.send_headers(event.stream_id, [(":status", str(self.status()))])
                    peer.send_data(event.stream_id, TOPIC, end_stream=True)
            self.wfile.write(peer.data_to_send())


class MisdirectedTest(unittest.TestCase):
    def check_reconnects(self, handler, connections=1, **options):
        proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
        proxy.daemon_threads, proxy.connections, proxy.refused, proxy.refusals = True, [], [], 0
        proxy.barrier = threading.Barrier(connections)
        threading.Thread(target=proxy.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(proxy.server_close)
        self.addCleanup(proxy.shutdown)

        with Client(f"http://127.0.0.1:{proxy.server_address[1]}", give_up_after=20, **options) as log:
            with ThreadPoolExecutor(connections) as pool:
                list(pool.map(log.describe_topic, ["t"] * connections))

            proxy.barrier, proxy.refused = None, proxy.connections.copy()
            for _ in range(5):
                log.describe_topic("t")

        self.assertEqual((proxy.refusals, len(proxy.connections)), (1, connections + 1))

    def test_all_idle_connections_are_left(self):
        self.check_reconnects(HTTP1, connections=4)

    def test_own_transport(self):
        self.check_reconnects(HTTP1, transport=httpx.HTTPTransport())

    @unittest.skipUnless(find_spec("h2"), "h2 is not installed")
    def test_http2(self):
        self.check_reconnects(HTTP2, http1=False, http2=True)
