// Workers: they call a handler for each record of a consumer, and commit what is done.
import { onAbort } from "./abort.js";
import { blamesContent, invalid } from "./errors.js";
import { onInterrupt } from "./interrupt.js";
import { randomName } from "./json.js";
import { Leases } from "./leases.js";
import { checkDeadLetterTopic, deadLetters } from "./letters.js";
import { askLimits } from "./limits.js";
import { startText } from "./reader.js";
import { decode } from "./record.js";
/** A turn ends after so much time, or so many results. Then its work is committed, and other partitions get theirs. */
const turnMs = 1_000;
const turnChars = 256 << 10;
/** Closing a topic wakes no claim, so this is how late a worker may learn of it. */
const claimWaitMs = 5_000;
const maxDelayMs = 60_000;
/** Runs workers until they are stopped, have done all of a closed topic, or something fails for good. */
export async function runWorkers(target, handle, options) {
    const { workers = 1, maxAttempts = 10, member = randomName(), leaseMs = 30_000, deadLetterTopic, signal } = options;
    const { topic, consumer } = target;
    if (!(workers >= 1 && maxAttempts >= 1))
        throw invalid("workers and maxAttempts must be at least 1");
    if (deadLetterTopic === topic)
        throw invalid("the dead-letter topic must differ from the topic that the worker reads");
    const halt = new AbortController();
    const stop = halt.signal;
    const subscription = {
        ...target,
        claim: { from: startText(options.from), ttlMs: leaseMs, ...(options.raw || deadLetterTopic ? { values: "both" } : {}) },
        stop,
        onTrimmed: options.onTrimmed ??
            ((partition, n) => console.warn(`${topic}, partition ${partition}: retention has deleted ${n} records before ${consumer} got them`)),
        onLeaseLost: options.onLeaseLost ??
            ((partition, { message }) => console.warn(`${topic}, partition ${partition}: the worker could not commit, so records may come again: ${message}`)),
    };
    const listening = [onInterrupt(() => halt.abort()), onAbort(signal, () => halt.abort())];
    try {
        await prepare(subscription, deadLetterTopic);
        const running = Array.from({ length: workers }, (_, n) => new Worker(subscription, `${member}-${n}`, handle, options).run());
        await Promise.allSettled(running.map((worker) => worker.finally(() => halt.abort())));
        await Promise.all(running);
    }
    finally {
        for (const unlisten of listening)
            unlisten();
    }
}
/** Asks the server what the workers have to know before their first claim. */
async function prepare({ server, claim, stop }, deadLetterTopic) {
    try {
        if (deadLetterTopic !== undefined)
            await checkDeadLetterTopic(server, deadLetterTopic, stop);
        if ((await askLimits(server, Infinity, stop)).closesTopics)
            claim.untilClosed = true;
    }
    catch (error) {
        if (!stop.aborted)
            throw error;
    }
}
class Worker {
    #of;
    #leases;
    #handle;
    #options;
    constructor(of, name, handle, options) {
        this.#of = of;
        this.#leases = new Leases(of, name);
        this.#handle = handle;
        this.#options = options;
    }
    async run() {
        const { held } = this.#leases;
        const { maxRecords = 1_000 } = this.#options;
        let limit = maxRecords;
        try {
            while (!this.#of.stop.aborted && !this.#leases.finished) {
                for (const lease of [...held].filter(({ lost, retryAt }) => lost || retryAt <= performance.now())) {
                    await this.#leases.skipErased(lease);
                    await this.#takeTurn(lease);
                }
                const due = Math.min(claimWaitMs, ...Array.from(held, ({ retryAt }) => retryAt - performance.now()));
                const lease = await this.#leases.claim(limit, Math.max(0, Math.round(due)));
                if (!lease)
                    continue;
                const got = lease.records.length;
                const done = await this.#takeTurn(lease);
                // A slow handler should not fetch records that it will not get to.
                limit = Math.min(maxRecords, 2 * (done === got ? limit : Math.max(done, 1)));
            }
        }
        finally {
            await this.#leases.close();
        }
    }
    /** Handles records and commits them. Keeps the lease only to retry one. Returns how many were handled. */
    async #takeTurn(lease) {
        const results = []; // of each record that is done
        const end = performance.now() + turnMs;
        let chars = 0;
        let failure;
        for (const record of lease.records) {
            if (lease.lost || this.#of.stop.aborted || (results.length > 0 && (chars > turnChars || performance.now() > end)))
                break;
            try {
                const sent = await this.#handle(decode(lease.partition, record, this.#options.raw));
                for (const { json } of sent)
                    chars += json.length;
                results.push(sent);
            }
            catch (error) {
                failure = { error };
                break;
            }
        }
        if (results.length > 0 || lease.records.length === 0)
            failure = (await this.#store(lease, results)) ?? failure;
        if (!failure || lease.lost || !(await this.#retryLater(lease, failure.error)))
            this.#leases.drop(lease);
        return results.length;
    }
    /**
     * Commits records with their results, in parts if the server refuses the whole. If it refuses the results of a single
     * record, that is a failed attempt where dead letters are kept, and it is returned. Otherwise no retry could help, and
     * it is thrown.
     */
    async #store(lease, results) {
        if (lease.lost)
            return undefined;
        const records = results.flat();
        try {
            await this.#leases.commit(lease, results.length, records);
        }
        catch (error) {
            const half = results.length >> 1;
            if (half > 0)
                return (await this.#store(lease, results.slice(0, half))) ?? this.#store(lease, results.slice(half));
            const badResult = records.length > 0 && blamesContent(error);
            if (badResult && this.#options.deadLetterTopic)
                return { error };
            throw error;
        }
        lease.failures = 0;
        return undefined;
    }
    /** Counts a failure at the first record. Returns false if the record has become a dead letter instead. */
    async #retryLater(lease, error) {
        const { deadLetterTopic, maxAttempts = 10, retryDelayMs = 1_000, onError, raw } = this.#options;
        const [record] = lease.records;
        if (!record)
            return false;
        const attempt = ++lease.failures;
        const origin = `${this.#of.topic}/${lease.partition}/${record.offset}`;
        if (onError)
            onError(error, decode(lease.partition, record, raw), attempt);
        else
            console.warn("%s: attempt %d has failed:", origin, attempt, error);
        lease.records = [record];
        lease.end = record.offset + 1;
        if (deadLetterTopic && attempt >= maxAttempts) {
            await this.#giveUp(lease, deadLetters(deadLetterTopic, record, origin, this.#of.consumer, error));
            return false;
        }
        const delay = Math.min(retryDelayMs * 2 ** Math.min(attempt - 1, 30), Math.max(maxDelayMs, retryDelayMs));
        lease.retryAt = performance.now() + delay * (0.8 + 0.4 * Math.random());
        return true;
    }
    /** Commits past the first record, together with the first form of its letter that the server takes. */
    async #giveUp(lease, letters) {
        for (const letter of letters) {
            try {
                return await this.#leases.commit(lease, 1, [letter]);
            }
            catch (error) {
                if (!blamesContent(error) || letter === letters.at(-1))
                    throw error;
            }
        }
    }
}
