"""A 421 refuses a connection, so the retry needs another one."""

import logging
import socketserver
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from oncelog import Client

logging.getLogger("oncelog").setLevel(logging.ERROR)

TOPIC = b'{"name":"t","partitions":1}'


class Proxy(socketserver.StreamRequestHandler):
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


class MisdirectedTest(unittest.TestCase):
    def test_all_idle_connections_are_left(self):
        connections = 4
        proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)
        proxy.daemon_threads, proxy.connections, proxy.refused, proxy.refusals = True, [], [], 0
        proxy.barrier = threading.Barrier(connections)
        threading.Thread(target=proxy.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(proxy.server_close)
        self.addCleanup(proxy.shutdown)

        with Client(f"http://127.0.0.1:{proxy.server_address[1]}", give_up_after=20) as log:
            with ThreadPoolExecutor(connections) as pool:
                list(pool.map(log.describe_topic, ["t"] * connections))

            proxy.barrier, proxy.refused = None, proxy.connections.copy()
            for _ in range(5):
                log.describe_topic("t")

        self.assertEqual((proxy.refusals, len(proxy.connections)), (1, connections + 1))
