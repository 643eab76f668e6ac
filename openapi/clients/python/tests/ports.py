"""Ports for servers that a test stops and starts again."""

import contextlib
import random
import socket

# These are below the ports that the system hands out, and below those that the scripts in .ci use.
TEST_PORTS = range(10_100, 28_000)  # fetch refuses to connect to port 10080


@contextlib.contextmanager
def reserved_port():
    """Yields a TCP port that no other test takes until the block ends, even while nothing listens on it.

    The reservation is a UDP socket with the same port number, so it also holds against other processes. The tests in Go
    and TypeScript run at the same time, and reserve their ports in the same way.
    """
    for port in random.SystemRandom().sample(TEST_PORTS, 100):
        with socket.socket(type=socket.SOCK_DGRAM) as reservation:
            try:
                reservation.bind(("127.0.0.1", port))
                socket.create_server(("127.0.0.1", port)).close()
            except OSError:
                continue
            yield port
            return
    raise OSError("there is no free port")
