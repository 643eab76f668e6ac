"""Just enough HTTP for the proxy and the operator. A library would cost more processor time than the clients do."""

import asyncio
import contextlib
import re
from typing import NamedTuple

_CONTENT_LENGTH = re.compile(rb"(?im)^content-length: *(\d+)")
_CONNECTION = re.compile(rb"(?im)^connection:.*\n")


class Request(NamedTuple):
    method: str
    path: str
    headers: bytes  # with the empty line that ends them
    body: bytes


class Response(NamedTuple):
    status: int
    headers: bytes  # with a line break after each
    body: bytes

    def encode(self):
        length = b"" if _CONTENT_LENGTH.search(self.headers) else b"Content-Length: %d\r\n" % len(self.body)
        return b"HTTP/1.1 %d -\r\n%b%b\r\n%b" % (self.status, self.headers, length, self.body)


async def read_request(reader):
    first_line, _, headers = (await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
    method, path, _ = first_line.decode().split()
    return Request(method, path, headers, await reader.readexactly(_body_length(headers)))


async def exchange(port, request):
    """Raises OSError unless a whole response arrives. With HTTP/1.0, the server sends no chunks, and then hangs up."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        first_line = f"{request.method} {request.path} HTTP/1.0\r\n".encode()
        writer.write(first_line + _CONNECTION.sub(b"", request.headers) + request.body)
        head, separator, body = (await reader.read()).partition(b"\r\n\r\n")

    if not separator or len(body) < _body_length(head):
        raise ConnectionResetError("the response is incomplete")
    status_line, _, headers = head.partition(b"\r\n")
    return Response(int(status_line.split()[1]), _CONNECTION.sub(b"", headers + b"\r\n"), body)


def _body_length(headers):
    return int(found[1]) if (found := _CONTENT_LENGTH.search(headers)) else 0
