"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Uplink = void 0;
// Limits the bytes that a client uploads at the same time, so that uploads on a slow link do not time each other out.
//
// An upload waits while its budget is full, and its timeout begins only afterwards. Uploads that succeed promptly raise a budget
// that is in use, and a timeout resets it. The Go package producer/internal/uplink explains the rule, and has the test cases that
// all clients pass.
const abort_js_1 = require("../runtime/abort.js");
const exchange_js_1 = require("./exchange.js");
/** A budget's initial size. A link of 20 kB/s carries this much within the timeout. */
const initialBytes = 512 << 10;
/** The largest body that uses the budget for small bodies. */
const smallBytes = 64 << 10;
/** A body up to this size adds little to its headers, and never waits. */
const exemptBytes = 1 << 10;
/** A success raises a budget to at most this multiple of the bytes in flight. */
const maxGrowthFactor = 4;
/** Bounds the memory for uploads that timed out and were never retried. */
const maxTimedOut = 1024;
/** A limit on the bytes in flight. It admits uploads in order while they fit, and always allows at least one. */
class Budget {
    initial;
    limit;
    inFlight = 0;
    /** The total size of the uploads that have succeeded promptly. */
    promptBytes = 0;
    lastSuccess = -Infinity;
    /** The uploads that wait, oldest first, each with the function that wakes it. */
    waiting = new Map();
    constructor(initial) {
        this.initial = initial;
        this.limit = initial;
    }
    admitWaiting(isOverdue) {
        for (const upload of this.waiting.keys()) {
            if (this.inFlight > 0 && this.inFlight + upload.bytes > this.limit && !isOverdue?.(upload))
                return;
            this.admit(upload);
        }
    }
    admit(upload) {
        this.waiting.get(upload)?.();
        if (this.waiting.delete(upload))
            this.inFlight += upload.bytes;
    }
}
class Uplink {
    #giveUpAfter;
    #small = new Budget(initialBytes);
    #large = new Budget(initialBytes);
    #retries = new Budget(0);
    /** The uploads that have timed out, by path and size, so that their retries can be recognised. */
    #timedOut = new Set();
    constructor(giveUpAfter) {
        this.#giveUpAfter = giveUpAfter;
    }
    /** Tells whether an optional upload, which could also be sent later, would leave half of its budget to other uploads. */
    canSpare(bytes) {
        const { waiting, inFlight, limit } = this.#budgetFor(bytes);
        return bytes <= exemptBytes || (waiting.size === 0 && inFlight + bytes <= limit / 2);
    }
    /** Calls `send` when the upload may start, or when the signal is aborted. */
    async carry(path, body, signal, send) {
        const bytes = new TextEncoder().encode(body).length;
        if (bytes <= exemptBytes)
            return send();
        const [key, upload] = [`${path} ${bytes}`, { bytes, queuedAt: performance.now() }];
        const budget = this.#timedOut.has(key) ? this.#retries : this.#budgetFor(bytes);
        const admitted = new Promise((wake) => budget.waiting.set(upload, wake));
        const unlisten = (0, abort_js_1.onAbort)(signal, () => budget.admit(upload));
        budget.admitWaiting();
        await admitted;
        unlisten();
        const [started, promptBytesAtStart] = [performance.now(), budget.promptBytes];
        try {
            const response = await send();
            budget.lastSuccess = performance.now();
            this.#timedOut.delete(key);
            if (performance.now() - started < exchange_js_1.silenceMs / 6) {
                budget.promptBytes += bytes;
                budget.limit = Math.max(budget.limit, Math.min(budget.limit + 2 * bytes, maxGrowthFactor * budget.inFlight));
            }
            return response;
        }
        catch (error) {
            if (performance.now() - started >= exchange_js_1.silenceMs / 2 && budget.promptBytes - promptBytesAtStart < bytes) {
                if (this.#timedOut.size >= maxTimedOut)
                    this.#timedOut.clear();
                this.#timedOut.add(key);
                budget.limit = budget.initial;
            }
            // If the link is dead, the uploads must not run into their timeouts one after the other, long after `giveUpAfter`.
            budget.admitWaiting(({ queuedAt }) => performance.now() - Math.max(queuedAt, budget.lastSuccess) >= this.#giveUpAfter);
            throw error;
        }
        finally {
            budget.inFlight -= bytes;
            budget.admitWaiting();
        }
    }
    #budgetFor(bytes) {
        return bytes <= smallBytes ? this.#small : this.#large;
    }
}
exports.Uplink = Uplink;
