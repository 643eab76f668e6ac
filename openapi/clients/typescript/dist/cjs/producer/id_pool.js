"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.IdPool = void 0;
// The producer ids under which `append` stores a record if the program gives no idempotency key, and the server stores its records
// in Kafka. A "call" is one call of `append`.
//
// A random key would make retries safe too, but Kafka's brokers keep each key in memory for days. So a call reserves an id from a
// small pool, and sends its record with the id's next epoch and sequence 0. The record thus depends on no earlier call. If the
// call gives up and its request arrives late, the server either stores it, or has already seen a higher epoch and refuses it.
//
// The server tracks epochs for each partition, so an id can serve one call at a time in every partition. While calls wait for an
// id, the pool grows by one id at a time. A call that has waited for a second falls back to a random key in three cases: no
// append to its partition has succeeded in that time, the pool can get no more ids, or the call's deadline is near.
const errors_js_1 = require("../errors.js");
const retry_age_js_1 = require("../transport/retry_age.js");
const producer_id_js_1 = require("./producer_id.js");
/** The pool grows to this size whenever calls wait, and beyond it only if they wait long although appends succeed. */
const usualMaxIds = 8;
const maxIds = 64;
/** How long a call waits for an id while no append to its partition succeeds. */
const maxWaitMs = 1_000;
/** The fraction of its time limit for which a call may wait for an id. It needs the rest for its own request and retries. */
const maxWaitFraction = 0.9;
/** Kafka stores an epoch in 16 bits. */
const maxEpoch = 32_766;
/** How long the client waits before it asks for an id again, after the server has refused one, and after any other failure. */
const pauseAfterRefusalMs = 60_000;
const pauseAfterFailureMs = 1_000;
/**
 * Tells whether an attempt has hit a quota that recovers within a second, such as the quota on requests. Random keys would not
 * avoid that quota.
 */
function isBriefThrottling(attempt) {
    return "error" in attempt && (0, errors_js_1.hasCode)(attempt.error, "rate-limited") && attempt.retryAfterMs === 1_000;
}
class IdPool {
    #server;
    /** The source of the producer id that `send` uses. That id is separate from the pool's. */
    #sendIds;
    #ids = new Set();
    /** The queues by the URL of their partition. A queue exists only while calls wait in it. */
    #waiting = new Map();
    #restores = new producer_id_js_1.RestoreDetector();
    /** How many ids the pool may have at the moment. It is between `usualMaxIds` and `maxIds`. */
    #sizeLimit = usualMaxIds;
    #isGrowing = false;
    #growthPausedUntil = 0;
    /** Why the last request for an id has failed, if it has. */
    #growthFailure;
    #hasWarned = false;
    constructor(server, sendIds) {
        this.#server = server;
        this.#sendIds = sendIds;
    }
    /**
     * Appends an encoded record. Returns undefined if no id is usable. The record is then not stored, and the caller must use
     * an idempotency key.
     */
    async append(url, record, deadline, fence) {
        // If the program was restored from a snapshot, another process from that snapshot may be using the same ids.
        if (this.#restores.check())
            this.#ids.clear();
        // `#sendIds` treats a long time without a check as a possible restore, and discards its id. Without this check, that would
        // happen in a busy program that only appends for a while.
        this.#sendIds.checkForRestore();
        const reserved = this.#reserve(url) ?? (await this.#waitForId(url, deadline));
        if (!reserved)
            return undefined;
        const body = `{"pid":${reserved.id.pid},"epoch":${reserved.epoch},"baseSeq":0,"records":[${record}]}`;
        const request = { expectsField: "baseOffset", deadline, upload: true, fence, body, retryAges: [new retry_age_js_1.RetryAge()] };
        try {
            const ack = await this.#server.call("POST", url, request);
            this.#noteSuccess(url);
            return ack;
        }
        catch (error) {
            if (!(0, errors_js_1.hasAnyCode)(error, producer_id_js_1.newIdCodes))
                throw error;
            this.#ids.clear(); // whatever made this id unusable, such as a rollback or a copy of the program, affects the others too
            if (!(0, errors_js_1.isRefusal)(error))
                throw error;
            return undefined;
        }
        finally {
            reserved.id.busyIn.delete(url);
            this.#assignToWaiters(url);
            void this.#grow();
        }
    }
    /** Takes an id that no other call is using in the partition, if there is one. An id leaves the pool with its last epoch. */
    #reserve(url) {
        const id = [...this.#ids].find(({ busyIn }) => !busyIn.has(url));
        if (!id)
            return undefined;
        id.busyIn.add(url);
        if (id.nextEpoch >= maxEpoch)
            this.#ids.delete(id);
        return { id, epoch: id.nextEpoch++ };
    }
    /** Waits until an id is free in the partition. Resolves to undefined if the call should use a random key instead. */
    #waitForId(url, deadline) {
        const began = performance.now();
        const latestEnd = Math.min(began + maxWaitFraction * (deadline - began), deadline - maxWaitMs);
        const queue = this.#waiting.get(url) ?? { waiters: new Map(), lastSuccess: -Infinity };
        this.#waiting.set(url, queue);
        return new Promise((resolve) => {
            const waiter = (reserved) => {
                clearTimeout(timer);
                queue.waiters.delete(waiter);
                if (queue.waiters.size === 0)
                    this.#waiting.delete(url);
                resolve(reserved);
            };
            const extendOrEndWait = () => {
                const remainingMs = Math.min(queue.lastSuccess + maxWaitMs, latestEnd) - performance.now();
                // The call keeps waiting only while the pool can grow. A pool that stays too small may never catch up, so each call would
                // wait longer than the one before.
                if (remainingMs > 0 && this.#growthFailure === undefined) {
                    timer = setTimeout(extendOrEndWait, remainingMs);
                    return;
                }
                waiter();
                if (this.#ids.size > 0)
                    this.#warnOnce(this.#growthFailure ?? "all of its ids have been busy for too long; use send for high rates");
            };
            let timer = setTimeout(extendOrEndWait, maxWaitMs);
            queue.waiters.set(waiter, began);
            void this.#grow();
        });
    }
    #assignToWaiters(url) {
        for (const [waiter] of this.#waiting.get(url)?.waiters ?? []) {
            const reserved = this.#reserve(url);
            if (!reserved)
                return;
            waiter(reserved);
        }
    }
    /**
     * Notes a successful append. If the partition's oldest waiting call has waited long even so, the pool may grow by one more id.
     */
    #noteSuccess(url) {
        const queue = this.#waiting.get(url);
        if (!queue)
            return;
        queue.lastSuccess = performance.now();
        // Only a success raises the limit. During an outage, more ids would use up a quota without shortening the waits.
        const [waitingSince = Infinity] = queue.waiters.values();
        if (performance.now() - waitingSince < maxWaitMs / 2)
            return;
        this.#sizeLimit = Math.min(Math.max(usualMaxIds, this.#ids.size + 1), maxIds);
    }
    /** Adds ids for as long as calls wait. */
    async #grow() {
        if (this.#isGrowing)
            return;
        this.#isGrowing = true;
        while (this.#waiting.size > 0 && this.#ids.size < this.#sizeLimit && performance.now() >= this.#growthPausedUntil) {
            await this.#addId().catch((error) => this.#pauseGrowth(error));
            for (const url of this.#waiting.keys())
                this.#assignToWaiters(url);
        }
        this.#isGrowing = false;
        if (this.#ids.size > 0)
            return;
        // No id will become free, so the calls need not wait.
        for (const { waiters } of this.#waiting.values())
            for (const [waiter] of waiters)
                waiter();
    }
    async #addId() {
        // Longer retries would keep the program running after all of its calls have ended.
        const deadline = Math.min(this.#server.deadline(), performance.now() + maxWaitMs);
        const request = { expectsField: "pid", deadline, prefer: "random-id", optional: true };
        const first = await this.#server.attempt("POST", "/producers", request);
        if (this.#ids.size > 0 && isBriefThrottling(first)) {
            this.#growthPausedUntil = performance.now() + pauseAfterFailureMs;
            return;
        }
        const issued = await this.#server.call("POST", "/producers", request, first);
        this.#growthFailure = undefined;
        // Unlike `append`, `send` cannot work without an id. So it gets the second id, before the pool can use up the quota on ids.
        if (this.#ids.size > 0 && this.#sendIds.offer(issued))
            return;
        this.#ids.add({ pid: issued.pid, nextEpoch: issued.epoch, busyIn: new Set() });
    }
    /**
     * Stops asking for ids for a while. No call fails with this error, because a quota or a proxy that refuses ids may still allow
     * appends.
     */
    #pauseGrowth(error) {
        const isRefused = error instanceof errors_js_1.OncelogError && (error.code === "rate-limited" || (error.status !== 0 && !error.retryable));
        this.#growthPausedUntil = performance.now() + (isRefused ? pauseAfterRefusalMs : pauseAfterFailureMs);
        this.#growthFailure = error instanceof Error ? error.message : String(error);
        if (isRefused && this.#ids.size === 0)
            this.#warnOnce(error.message);
    }
    #warnOnce(reason) {
        if (this.#hasWarned)
            return;
        this.#hasWarned = true;
        console.warn(`append gets no producer id, so it uses random idempotency keys, which Kafka keeps in memory: ${reason}`);
    }
}
exports.IdPool = IdPool;
