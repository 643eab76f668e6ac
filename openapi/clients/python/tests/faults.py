"""A server to test against, and a line to it that fails as told."""

import contextlib
import http.client
import itertools
import os
import socket
import struct
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from ports import reserved_port


class Server:
    """The real program, on a directory and an address of its own."""

    def __init__(self, *flags: str, scopes: tuple[str, ...] = ()) -> None:
        self.folder = tempfile.TemporaryDirectory()
        data = ("--data", f"{self.folder.name}/data")
        self.flags = flags if "--kafka" in flags else data + flags
        create = [os.environ["ONCELOG_BINARY"], "token", "create", *data, "--scope"]
        self.tokens = {s: subprocess.check_output([*create, s], stderr=subprocess.DEVNULL, text=True).strip() for s in scopes}
        self.reservation = contextlib.ExitStack()
        self.listen = f"127.0.0.1:{self.reservation.enter_context(reserved_port())}"
        self.start()

    def start(self) -> None:
        file = Path(self.folder.name, "url")
        file.unlink(missing_ok=True)
        command = [os.environ["ONCELOG_BINARY"], "serve", *self.flags]
        command += ["--listen", self.listen, "--listen-file", str(file)]
        self.process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        while not file.exists() or not file.read_text():
            assert self.process.poll() is None, "the server has ended"
            time.sleep(0.02)
        self.url = file.read_text().strip()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def close(self) -> None:
        self.kill()
        self.reservation.close()
        self.folder.cleanup()


class Line(ThreadingHTTPServer):
    """A proxy that treats appends as `fates` says, in turn."""

    daemon_threads = True

    def __init__(self, target: Server, *fates: str) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        self.target, self.restarting = target, threading.Lock()
        self.fates: Iterator[str] = itertools.cycle(fates)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, *_: object) -> None:
        """A request fails while another one has the server killed."""

    def server_close(self) -> None:
        self.shutdown()  # or its thread would go on with a closed socket, and keep the processor busy
        super().server_close()


class _Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Line

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fate = next(self.server.fates) if self.path.endswith(("/batches", "/transactions")) else "pass"
        if fate == "reset":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            return self.cut()
        if fate == "503 before":
            return self.answer(503, b"busy")
        if fate == "early hints":
            self.wfile.write(b"HTTP/1.1 103 Early Hints\r\nLink: </style.css>\r\n\r\n")
        if fate == "redirect":
            self.send_response(307)
            self.send_header("Location", self.server.target.url + self.path)
            self.end_headers()
            return self.cut()
        upstream = http.client.HTTPConnection(self.server.target.listen)
        upstream.request(self.command, self.path, body, dict(self.headers))
        answer = upstream.getresponse()
        stored = answer.read()
        upstream.close()
        if fate == "server killed":
            with self.server.restarting:
                self.server.target.kill()
                self.server.target.start()
        if fate in ("lost answer", "server killed"):
            return self.cut()
        if fate == "503 after":
            return self.answer(503, b"busy")
        self.answer(answer.status, stored[: len(stored) // 2] if fate == "half an answer" else stored, len(stored))

    do_GET = do_PUT = do_DELETE = do_POST

    def cut(self) -> None:
        self.close_connection = True
        self.connection.close()

    def answer(self, status: int, body: bytes, length: int | None = None) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(length or len(body)))
        self.end_headers()
        self.wfile.write(body)
        self.close_connection = length not in (None, len(body))

    def log_message(self, *_: object) -> None:
        pass
