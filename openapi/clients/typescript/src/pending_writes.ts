// Lets a worker wait for its client's writes before it commits. A handler may have started one without awaiting it, and a crash
// after the commit would lose that write.
//
// JavaScript has no portable way to tell which writes a handler has started, or whether the program handles a promise's rejection.
// So the worker waits for all writes of its client, and leaves their errors to the program. An error that the program does not
// handle is an unhandled rejection, which by default ends the process before the commit.
import type { SendBuffer } from "./producer/buffer.js";
import { pause } from "./server.js";

export class PendingWrites {
  readonly #buffer: SendBuffer;
  /** One promise for each append or transaction in flight. It resolves when that has ended in any way. */
  readonly #requests = new Set<Promise<void>>();
  #failedRequests = 0;
  /** How many failed writes the runtime has had the time to report as unhandled. */
  #reportedFailures = 0;

  constructor(buffer: SendBuffer) {
    this.#buffer = buffer;
  }

  /** Runs an append or a transaction, and counts it as pending meanwhile. */
  async track<T>(write: () => Promise<T>): Promise<T> {
    let end = () => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.#requests.add(ended);

    try {
      return await write();
    } catch (error) {
      this.noteFailure();
      throw error;
    } finally {
      this.#requests.delete(ended);
      end();
    }
  }

  /** Notes that an append or a transaction has failed, so that no commit overtakes its unhandled rejection. */
  noteFailure(): void {
    this.#failedRequests++;
  }

  /** True if a commit must call `wait` first. */
  get needsWait(): boolean {
    return this.#requests.size > 0 || !this.#buffer.isEmpty || this.#failures > this.#reportedFailures;
  }

  /** Waits until the writes that have begun so far have ended, and the runtime has reported their unhandled rejections. */
  async wait(): Promise<void> {
    await Promise.all([...this.#requests, this.#buffer.settled()]);

    const failures = this.#failures;
    if (failures === this.#reportedFailures) return;
    await pause(0); // a runtime reports unhandled rejections before it runs the next timer
    this.#reportedFailures = Math.max(this.#reportedFailures, failures);
  }

  get #failures(): number {
    return this.#failedRequests + this.#buffer.failures;
  }
}
