"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Renewals = exports.renewalOf = void 0;
// Renews a worker's leases in the background. A renewal is a commit that repeats the lease's position.
const errors_js_1 = require("../errors.js");
const server_js_1 = require("../server.js");
const condition_js_1 = require("./condition.js");
/** A lease needs a renewal once this fraction of its duration has passed. */
const due = 1 / 3;
/** From this fraction on, a lease is renewed by any request that is sent anyway, which saves a write later. */
const dueSoon = 1 / 6;
/** A deadline that allows one attempt. The loop sends a failed renewal again. */
const noRetries = 0;
const renewalOf = (lease) => ({ lease, nextOffset: lease.position, done: [] });
exports.renewalOf = renewalOf;
class Renewals {
    #claims;
    #requests;
    #leaseMs;
    #closed = new AbortController();
    #loop;
    constructor(claims, requests, leaseMs) {
        this.#claims = claims;
        this.#requests = requests;
        this.#leaseMs = leaseMs;
        this.#loop = this.#renewLoop();
    }
    async close() {
        this.#closed.abort();
        await this.#loop;
    }
    /** Returns the renewals that are worth adding to a request. */
    dueSoon() {
        return this.#olderThan(dueSoon).map(exports.renewalOf);
    }
    async #renewLoop() {
        const { signal } = this.#closed;
        while (!signal.aborted) {
            if (this.#olderThan(due).length > 0)
                await this.#renewWithTimeout();
            await (0, server_js_1.pause)(Math.min(this.#leaseMs / 12, 1_000), signal);
        }
    }
    /** A renewal's response may never come, so this waits only until the next renewal would be due. */
    async #renewWithTimeout() {
        const condition = new condition_js_1.Condition();
        let hasResponse = false;
        this.#renewAll().then(() => {
            hasResponse = true;
            condition.notify();
        });
        await condition.waitUntil(() => hasResponse, due * this.#leaseMs);
    }
    async #renewAll() {
        const toSendAlone = await this.#requests.sendTogether(this.dueSoon(), noRetries, this.#closed.signal).catch(() => []);
        await Promise.all(toSendAlone.map(({ lease }) => this.#renewAlone(lease)));
    }
    async #renewAlone(lease) {
        try {
            await this.#requests.sendAlone((0, exports.renewalOf)(lease), noRetries, this.#closed.signal);
        }
        catch (error) {
            const isOvertakenByCommit = (0, errors_js_1.hasCode)(error, "offset-behind");
            if (error instanceof errors_js_1.OncelogError && !error.retryable && !isOvertakenByCommit)
                this.#claims.noteLost(lease, error);
        }
    }
    /** Returns the leases whose last renewal is longer ago than a fraction of the lease duration. */
    #olderThan(fraction) {
        const threshold = performance.now() - fraction * this.#leaseMs;
        return [...this.#claims.held].filter((lease) => !lease.lost && lease.renewedAt < threshold);
    }
}
exports.Renewals = Renewals;
