import { handlePendingEvents, waitForMicrotasks } from "./producer/gather.js";
import { isEdgeFunction } from "./runtime/edge.js";
import { pause } from "./server.js";
export class PendingWrites {
    #buffer;
    /** One promise for each append or transaction in flight. It resolves when that has ended in any way. */
    #requests = new Set();
    #failedRequests = 0;
    /** The value of `#failedRequests` at the end of the last `waitForRequests`. */
    #flushedFailures = 0;
    /** How many transactions are not pending yet, because the end of their function has not been noticed. */
    #filling = 0;
    /** How many failed writes the runtime has had the time to report as unhandled. */
    #reportedFailures = 0;
    constructor(buffer) {
        this.#buffer = buffer;
    }
    /**
     * Calls a transaction's function with `fill`, and then runs `write` as `track` does. The transaction is pending only from then on,
     * because its function may itself be waiting for a worker or a flush.
     */
    async trackTransaction(fill, write) {
        let filled;
        this.#filling++;
        try {
            filled = await fill();
        }
        catch (error) {
            this.#failedRequests++;
            throw error;
        }
        finally {
            this.#filling--;
        }
        return this.track(() => write(filled));
    }
    /** Runs an append or a transaction, and counts it as pending meanwhile. */
    async track(write) {
        let end = () => { };
        const ended = new Promise((resolve) => {
            end = resolve;
        });
        this.#requests.add(ended);
        try {
            return await write();
        }
        catch (error) {
            this.#failedRequests++;
            throw error;
        }
        finally {
            this.#requests.delete(ended);
            end();
        }
    }
    /**
     * Waits until the appends and transactions that have begun so far have ended, and the runtime has reported their unhandled
     * rejections. It needs no timer, so it also works with a test's fake timers.
     */
    async waitForRequests() {
        if (isEdgeFunction())
            return; // there, the write of an earlier invocation may never end
        if (this.#filling > 0)
            await waitForMicrotasks(); // for the transactions whose function has already returned
        await Promise.all(this.#requests);
        const failures = this.#failedRequests;
        if (failures === this.#flushedFailures)
            return;
        await handlePendingEvents();
        this.#flushedFailures = failures;
    }
    /** True if a commit must call `wait` first. */
    get needsWait() {
        return this.#requests.size > 0 || !this.#buffer.isEmpty || this.#failures > this.#reportedFailures;
    }
    /** Waits until the writes that have begun so far have ended, and the runtime has reported their unhandled rejections. */
    async wait() {
        await Promise.all([...this.#requests, this.#buffer.settled()]);
        const failures = this.#failures;
        if (failures === this.#reportedFailures)
            return;
        await pause(0); // a runtime reports unhandled rejections before it runs the next timer
        this.#reportedFailures = Math.max(this.#reportedFailures, failures);
    }
    get #failures() {
        return this.#failedRequests + this.#buffer.failures;
    }
}
