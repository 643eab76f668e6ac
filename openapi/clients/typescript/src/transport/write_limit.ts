// Limits how many appends and transactions are in flight. Each needs a connection, and many platforms allow a process only 1,024
// open files.
import { OncelogError } from "../errors.js";
import { onAbort } from "../runtime/abort.js";
import { isEdgeFunction } from "../runtime/edge.js";

interface Waiting {
  queuedAt: number;
  start(): void;
  reject(error: OncelogError): void;
}

export class WriteLimit {
  /** The client's option of that name: how long requests are retried, in milliseconds. */
  readonly #giveUpAfter: number;
  /** An edge function has no limit, because its abandoned writes would count forever. Its platform limits the connections. */
  readonly #maxWrites = isEdgeFunction() ? Infinity : 256;
  /** Oldest first. */
  readonly #waiting = new Set<Waiting>();
  #inFlight = 0;
  #lastResponse = -Infinity;

  constructor(giveUpAfter: number) {
    this.#giveUpAfter = giveUpAfter;
  }

  /** Calls `send` once fewer than `#maxWrites` others are in flight, or when the signal is aborted. */
  async run<T>(signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T> {
    if (this.#inFlight < this.#maxWrites) this.#inFlight++;
    else await this.#waitForTurn(signal);

    try {
      const response = await send();
      this.#lastResponse = performance.now();
      return response;
    } catch (error) {
      if (error instanceof OncelogError && error.status === 0) this.#rejectOverdue();
      else this.#lastResponse = performance.now();
      throw error;
    } finally {
      this.#inFlight--;
      if (this.#inFlight < this.#maxWrites) this.#waiting.values().next().value?.start();
    }
  }

  #waitForTurn(signal: AbortSignal | undefined): Promise<void> {
    let unlisten = () => {};
    return new Promise<void>((resolve, reject) => {
      const start = () => {
        if (this.#waiting.delete(waiting)) this.#inFlight++;
        resolve();
      };
      const waiting = { queuedAt: performance.now(), start, reject };
      this.#waiting.add(waiting);
      unlisten = onAbort(signal, start);
    }).finally(() => unlisten());
  }

  /**
   * Fails the attempts that have waited for `giveUpAfter` without any response from the server. If the link is dead, they would
   * otherwise run into their timeouts one after the other, long after they should have failed.
   */
  #rejectOverdue(): void {
    for (const waiting of this.#waiting) {
      if (performance.now() - Math.max(waiting.queuedAt, this.#lastResponse) < this.#giveUpAfter) return;

      this.#waiting.delete(waiting);
      const detail = "no answer from the server to the requests before this one";
      waiting.reject(new OncelogError({ code: "unreachable", detail, outcome: "not-applied", retryable: true }));
    }
  }
}
