import { handlePendingEvents, waitForMicrotasks } from "./producer/gather.js";
import { isEdgeFunction } from "./runtime/edge.js";
import { pause } from "./server.js";
export class PendingWrites {
    #buffer;
    /** The numbers of the appends and transactions in flight, in rising order. */
    #requests = new Set();
    #lastRequest = 0;
    /** The waits for all requests up to a number, in rising order. A wait for each request would make many flushes quadratic. */
    #waits = [];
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
        const request = ++this.#lastRequest;
        this.#requests.add(request);
        try {
            return await write();
        }
        catch (error) {
            this.#failedRequests++;
            throw error;
        }
        finally {
            this.#requests.delete(request);
            this.#endWaits();
        }
    }
    /** Resolves when the requests that are in flight now have ended in any way. */
    #requestsEnded() {
        if (this.#requests.size === 0)
            return Promise.resolve();
        return new Promise((end) => this.#waits.push({ lastRequest: this.#lastRequest, end }));
    }
    #endWaits() {
        if (this.#waits.length === 0)
            return;
        const [oldest = Infinity] = this.#requests;
        while (this.#waits[0] && this.#waits[0].lastRequest < oldest)
            this.#waits.shift()?.end();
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
        await this.#requestsEnded();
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
        await Promise.all([this.#requestsEnded(), this.#buffer.settled()]);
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
