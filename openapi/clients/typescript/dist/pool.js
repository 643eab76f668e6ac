// The producer ids under which `append` stores a record in Kafka if the program gives no idempotency key.
//
// A random key would make retries safe too, but Kafka's brokers keep each key in memory for days. So a call borrows an id
// from a small pool, and sends its record with the id's next epoch and sequence 0. It depends on no earlier call. If it
// gives up and its request arrives late, the server either stores it or has already seen a higher epoch and refuses it.
//
// The server tracks epochs for each partition. An id can therefore serve one call at a time in every partition.
import { hasAnyCode, isRefusal, OncelogError } from "./errors.js";
import { needsNewId, RestoreDetector } from "./identities.js";
const poolSize = 8;
/** Kafka stores an epoch in 16 bits. */
const maxEpoch = 32_766;
/** How long the client waits before it asks for an id again. */
const pauseAfterRefusalMs = 60_000;
/** The calls that append to one partition. */
class Queue {
    /** The indexes of the ids that the calls in flight have borrowed. */
    busy = new Set();
    /** The other calls, oldest first, each as the function that hands it an index. */
    waiting = new Set();
    /** Renewed by each success, so that a long queue alone makes no call give up. */
    deadline = 0;
    /** The error of the last call, if it gave up on an unavailable server. */
    failure;
    borrow() {
        if (this.busy.size >= poolSize)
            return new Promise((resolve) => this.waiting.add(resolve));
        let index = 0;
        while (this.busy.has(index))
            index++;
        this.busy.add(index);
        return Promise.resolve(index);
    }
    giveBack(index) {
        const [next] = this.waiting;
        if (!next) {
            this.busy.delete(index);
            return;
        }
        this.waiting.delete(next);
        next(index);
    }
}
export class IdPool {
    #server;
    /** By index. */
    #ids = new Map();
    /** By the URL of the partition, only while it has calls. */
    #queues = new Map();
    #restores = new RestoreDetector();
    #refusedUntil;
    constructor(server) {
        this.#server = server;
    }
    /**
     * Appends an encoded record. Returns undefined if no id is usable. The record is then not stored, and the caller must use
     * an idempotency key.
     */
    async append(url, record, ownDeadline) {
        const queue = this.#queues.get(url) ?? new Queue();
        this.#queues.set(url, queue);
        const mustWait = queue.busy.size >= poolSize;
        const index = await queue.borrow();
        try {
            const deadline = Math.max(ownDeadline, queue.deadline);
            // Otherwise the waiting calls would run into their timeouts one after the other.
            if (mustWait && queue.failure && performance.now() > deadline)
                throw notSent(queue.failure);
            const answer = await this.#send(url, record, index, deadline).catch((error) => {
                queue.failure = error instanceof OncelogError && error.retryable ? error : undefined;
                throw error;
            });
            queue.failure = undefined;
            queue.deadline = this.#server.deadline();
            return answer;
        }
        finally {
            queue.giveBack(index);
            if (queue.busy.size === 0)
                this.#queues.delete(url);
        }
    }
    async #send(url, record, index, deadline) {
        const pooled = this.#usableId(index, deadline);
        if (!pooled)
            return undefined;
        const pid = await pooled.pid;
        if (pid === undefined)
            return undefined;
        const epoch = pooled.nextEpoch++;
        if (epoch > maxEpoch)
            return this.#send(url, record, index, deadline); // calls to other partitions took the last epochs
        const body = `{"pid":${pid},"epoch":${epoch},"baseSeq":0,"records":[${record}]}`;
        try {
            return await this.#server.call("POST", url, { member: "baseOffset", deadline, upload: true, body });
        }
        catch (error) {
            if (!hasAnyCode(error, needsNewId))
                throw error;
            this.#ids.clear(); // the other ids come from the same server, or are shared with the same copy of the program
            if (!isRefusal(error))
                throw error;
            return undefined;
        }
    }
    /** Returns the id at an index, or a new one in its place. Returns undefined while the server issues none. */
    #usableId(index, deadline) {
        if (this.#restores.check())
            this.#ids.clear();
        const pooled = this.#ids.get(index);
        if (pooled && pooled.nextEpoch <= maxEpoch)
            return pooled;
        if (this.#refusedUntil !== undefined && performance.now() < this.#refusedUntil)
            return undefined;
        const fresh = {
            nextEpoch: 0,
            pid: this.#requestId(deadline).then((id) => {
                fresh.nextEpoch = id?.epoch ?? 0;
                return id?.pid;
            }),
        };
        const forget = () => this.#ids.get(index) === fresh && this.#ids.delete(index);
        fresh.pid.then((pid) => pid ?? forget(), forget);
        this.#ids.set(index, fresh);
        return fresh;
    }
    /** Returns undefined if a quota or a proxy refuses the id, because they may still allow appends. */
    async #requestId(deadline) {
        try {
            return await this.#server.call("POST", "/producers", { member: "pid", deadline, prefer: "random-id", optional: true });
        }
        catch (error) {
            if (!(error instanceof OncelogError))
                throw error;
            const isRefused = error.code === "rate-limited" || (error.status !== 0 && !error.retryable);
            if (!isRefused)
                throw Object.assign(error, { outcome: "not-applied" }); // the record has not been sent
            if (this.#refusedUntil === undefined) {
                console.warn(`append gets no producer id, so it uses random idempotency keys, which Kafka keeps in memory: ${error.message}`);
            }
            this.#refusedUntil = performance.now() + pauseAfterRefusalMs;
            return undefined;
        }
    }
}
function notSent(failure) {
    const detail = `this record was not sent, because the requests before it have failed: ${failure.message}`;
    return new OncelogError({ code: "unreachable", detail, outcome: "not-applied", retryable: true });
}
