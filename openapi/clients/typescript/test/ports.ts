// Ports for servers that a test stops and starts again.
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

// These are below the ports that the system hands out, and below those that the scripts in .ci use.
const FIRST_TEST_PORT = 10_100; // fetch refuses to connect to port 10080
const LAST_TEST_PORT = 27_999;

export type Reservation = { port: number; release: () => void };

/**
 * Returns a TCP port that no other test takes until it is released, even while nothing listens on it.
 *
 * The reservation is a UDP socket with the same port number, so it also holds against other processes. The tests in Go
 * and Python run at the same time, and reserve their ports in the same way.
 */
export async function reservePort(): Promise<Reservation> {
  for (let attempt = 1; ; attempt++) {
    const port = randomInt(FIRST_TEST_PORT, LAST_TEST_PORT + 1);
    const socket = createSocket("udp4");
    try {
      await once(socket.bind(port, "127.0.0.1"), "listening");
      const probe = createServer();
      await once(probe.listen(port, "127.0.0.1"), "listening");
      await once(probe.close(), "close");
      socket.unref();
      return { port, release: () => socket.close() };
    } catch (error) {
      socket.close();
      if (attempt === 100) throw error;
    }
  }
}
