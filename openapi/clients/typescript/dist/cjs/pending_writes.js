"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.PendingWrites = void 0;
const server_js_1 = require("./server.js");
class PendingWrites {
    #buffer;
    /** One promise for each append or transaction in flight. It resolves when that has ended in any way. */
    #requests = new Set();
    #failedRequests = 0;
    /** How many failed writes the runtime has had the time to report as unhandled. */
    #reportedFailures = 0;
    constructor(buffer) {
        this.#buffer = buffer;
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
            this.noteFailure();
            throw error;
        }
        finally {
            this.#requests.delete(ended);
            end();
        }
    }
    /** Notes that an append or a transaction has failed, so that no commit overtakes its unhandled rejection. */
    noteFailure() {
        this.#failedRequests++;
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
        await (0, server_js_1.pause)(0); // a runtime reports unhandled rejections before it runs the next timer
        this.#reportedFailures = Math.max(this.#reportedFailures, failures);
    }
    get #failures() {
        return this.#failedRequests + this.#buffer.failures;
    }
}
exports.PendingWrites = PendingWrites;
