"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Uplink = void 0;
// Limits the bytes that a client uploads at the same time, so that uploads on a slow link do not time each other out.
//
// A "budget" is a limit on the bytes in flight. An upload waits while its budget is full, and its timeout begins only afterwards.
// As in TCP's slow start, uploads that succeed promptly raise a budget that is in use, and a timeout resets it. Small bodies, large
// bodies and the retries of uploads that timed out have separate budgets, so that uploads which never get a response do not hold up
// the rest.
//
// The Go package producer/internal/uplink explains the rule, and has the test cases that all clients pass.
const abort_js_1 = require("../runtime/abort.js");
const edge_js_1 = require("../runtime/edge.js");
const exchange_js_1 = require("./exchange.js");
/** A budget's initial size. A link of 20 kB/s carries this much within the timeout. */
const initialBytes = 512 << 10;
/** The largest body that uses the budget for small bodies. */
const smallBytes = 64 << 10;
/** A success raises a budget to at most this multiple of the bytes in flight. */
const maxGrowthFactor = 4;
/** Bounds the memory for uploads that timed out and were never retried. */
const maxTimedOut = 1024;
/** A limit on the bytes in flight. It admits uploads in order while they fit, and always allows at least one. */
class Budget {
    initial;
    limit;
    inFlight = 0;
    /** The total size of the uploads that have succeeded promptly, which means within a sixth of the request timeout. */
    promptBytes = 0;
    lastSuccess = -Infinity;
    /** The uploads that wait, oldest first, each with the function that wakes it. */
    waiting = new Map();
    constructor(initial) {
        this.initial = initial;
        this.limit = initial;
    }
    /** Starts the waiting uploads in order, until one does not fit. An upload for which `isOverdue` is true starts even so. */
    admitWaiting(isOverdue) {
        for (const upload of this.waiting.keys()) {
            if (this.inFlight > 0 && this.inFlight + upload.bytes > this.limit && !isOverdue?.(upload))
                return;
            this.admit(upload);
        }
    }
    /** Starts a waiting upload, whether or not it fits. It does nothing if the upload has already started. */
    admit(upload) {
        this.waiting.get(upload)?.();
        if (this.waiting.delete(upload))
            this.inFlight += upload.bytes;
    }
}
class Uplink {
    /** The client's option of that name: how long requests are retried, in milliseconds. */
    #giveUpAfter;
    /**
     * A body up to this size adds little to its headers, and never waits. In an edge function no body waits, because its abandoned
     * uploads would fill the budgets forever.
     */
    #exemptBytes = (0, edge_js_1.isEdgeFunction)() ? Infinity : 1 << 10;
    #small = new Budget(initialBytes);
    #large = new Budget(initialBytes);
    /** This budget starts at 0, so that uploads which have timed out are at first retried one at a time. */
    #retries = new Budget(0);
    /** The uploads that have timed out, by path and size, so that their retries can be recognised. */
    #timedOut = new Set();
    constructor(giveUpAfter) {
        this.#giveUpAfter = giveUpAfter;
    }
    /** Tells whether an optional upload, which could also be sent later, would leave half of its budget to other uploads. */
    canSpare(bytes) {
        const { waiting, inFlight, limit } = this.#budgetFor(bytes);
        return bytes <= this.#exemptBytes || (waiting.size === 0 && inFlight + bytes <= limit / 2);
    }
    /** Calls `send` when the upload may start, or when the signal is aborted. */
    async carry(path, body, signal, send) {
        if (3 * body.length <= this.#exemptBytes)
            return send(); // UTF-8 needs up to 3 bytes for each character
        const bytes = new TextEncoder().encode(body).length;
        if (bytes <= this.#exemptBytes)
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
            // A prompt success allows at most four times as much data in flight, which would still take only two thirds of the timeout.
            if (performance.now() - started < exchange_js_1.silenceMs / 6) {
                budget.promptBytes += bytes;
                budget.limit = Math.max(budget.limit, Math.min(budget.limit + 2 * bytes, maxGrowthFactor * budget.inFlight));
            }
            return response;
        }
        catch (error) {
            // Any failure after half of the timeout counts as a timeout, because a proxy may give up before the client does. But if as
            // many bytes have succeeded promptly in the meantime, the link was not the cause, and the budget stays as it is.
            if (performance.now() - started >= exchange_js_1.silenceMs / 2 && budget.promptBytes - promptBytesAtStart < bytes) {
                if (this.#timedOut.size >= maxTimedOut)
                    this.#timedOut.clear();
                this.#timedOut.add(key);
                budget.limit = budget.initial;
            }
            // Start every upload that has waited for `giveUpAfter` without any success in its budget. If the link is dead, they would
            // otherwise run into their timeouts one after the other, long after they should have failed.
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
