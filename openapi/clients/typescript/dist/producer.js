// The producer: numbered batches, sent in the background.
import { blamesContent, hasCode, OncelogError } from "./errors.js";
import { route } from "./record.js";
import { path } from "./server.js";
const start = { nextSeq: 0, lastOffset: null };
const maxBatch = 1_000;
const maxBatchChars = 256 << 10;
/** Numbers records, and sends them until their outcome is known. */
export class Producer {
    #server;
    #topics;
    #name;
    /** By topic and partition. */
    #lanes = new Map();
    /** The records without an outcome, by topic. */
    #unsettled = new Map();
    /** A lane has gone, so the places from the claim may be out of date. */
    #dropped = false;
    #producer;
    #turn = 0;
    /** The program has called `place`, so no record may be missing. */
    #counted = false;
    /** The error after which no more records are taken. */
    #failure;
    constructor(server, topics, name) {
        this.#server = server;
        this.#topics = topics;
        this.#name = name;
    }
    /** Sends the record that `encode` returns. If that fails, a counted producer stops, as after a refusal. */
    send(topic, encode) {
        const outcome = this.#send(encode);
        const unsettled = this.#unsettled.get(topic) ?? new Set();
        this.#unsettled.set(topic, unsettled.add(outcome));
        // The caller gets a promise of its own, so that an error which it ignores is still an unhandled rejection.
        return outcome.finally(() => {
            unsettled.delete(outcome);
            if (unsettled.size === 0)
                this.#unsettled.delete(topic);
        });
    }
    /** Waits for the records that were sent to a topic so far, and returns their errors. */
    async settle(topic) {
        const outcomes = await Promise.allSettled(this.#unsettled.get(topic) ?? []);
        return outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [outcome.reason] : []));
    }
    /** Forgets a topic once `end` has closed or deleted it. */
    async ending(topic, end) {
        const before = Array.from(this.#lanes.get(topic)?.values() ?? [], (lane) => ({ lane, place: lane.place }));
        const answer = await end();
        await this.#topics.forget(topic);
        // A lane that has stored more may have done so in a new topic, so its numbers have to go on.
        for (const { lane, place } of before)
            if (lane.place === place && !lane.work)
                this.#drop(lane);
        return answer;
    }
    #drop(lane) {
        const lanes = this.#lanes.get(lane.topic);
        if (lanes?.get(lane.partition) !== lane)
            return;
        lanes.delete(lane.partition);
        if (lanes.size === 0)
            this.#lanes.delete(lane.topic);
        this.#dropped = true;
    }
    async #send(encode) {
        if (this.#failure)
            throw stopped(this.#failure);
        const deadline = this.#server.deadline();
        let record;
        let shape;
        try {
            record = encode();
            shape = await this.#topics.get(record.topic);
        }
        catch (error) {
            if (this.#counted)
                this.#failure ??= error; // later records must not get its sequence
            throw error;
        }
        const { topic, json } = record;
        // A named producer stays in one partition, or `place` could not count the records.
        const partition = this.#name === undefined ? route(record, shape.partitions, () => this.#turn++) : (record.partition ?? 0);
        const maxChars = Math.min(maxBatchChars, shape.maxBatchBytes / 3); // UTF-8 has up to 3 bytes for each
        const lanes = this.#lanes.get(topic) ?? new Map();
        const lane = lanes.get(partition) ?? { topic, partition, maxChars, waiting: [], place: start };
        this.#lanes.set(topic, lanes.set(partition, lane));
        return new Promise((resolve, reject) => {
            lane.waiting.push({ record: json, deadline, resolve, reject });
            lane.work ??= this.#work(lane);
        });
    }
    async place(topic, partition) {
        if (this.#name === undefined)
            throw new TypeError("place() needs a named producer; create the client as new Client(url, { producer: NAME })");
        this.#counted = true;
        await this.#topics.get(topic); // records sent before may be waiting for it too
        const lane = this.#lanes.get(topic)?.get(partition);
        await lane?.work; // or the program would send their lines again
        return lane?.producer ? lane.place : this.#place(topic, partition);
    }
    async #place(topic, partition) {
        let producer = await this.#claim();
        if (this.#dropped) {
            const request = { member: "pid", deadline: this.#server.deadline() };
            producer = await this.#server.call("GET", path("producers", String(this.#name)), request);
        }
        const { partitions = [] } = producer;
        const state = partitions.find((p) => p.topic === topic && p.partition === partition);
        return state ? { nextSeq: state.nextSeq, lastOffset: state.lastOffset } : start;
    }
    /** Returns the producer id and its epoch. */
    #claim() {
        if (!this.#producer) {
            const request = { member: "pid", deadline: this.#server.deadline() };
            this.#producer =
                this.#name === undefined
                    ? this.#server.call("POST", "/producers", request)
                    : this.#server.call("PUT", path("producers", this.#name), request);
            this.#producer.catch(() => {
                this.#producer = undefined;
            });
        }
        return this.#producer;
    }
    /**
     * Stores the waiting records of a lane. Records that arrive during one batch go into the next.
     * No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
     */
    async #work(lane) {
        while (lane.waiting.length > 0) {
            let count = 0;
            let chars = 0;
            for (const { record } of lane.waiting) {
                chars += record.length;
                if (count === maxBatch || (count > 0 && chars > lane.maxChars))
                    break;
                count++;
            }
            await this.#store(lane, lane.waiting.splice(0, count));
        }
        lane.work = undefined;
        if (lane.closed) {
            this.#drop(lane);
            await this.#topics.forget(lane.topic);
        }
    }
    /** Sends a batch until its outcome is known. Only then can the next batch be numbered. */
    async #store(lane, batch, renumbered = false) {
        try {
            const answer = await this.#append(lane, batch);
            lane.closed = false;
            lane.place = { nextSeq: lane.place.nextSeq + batch.length, lastOffset: answer.lastOffset };
            batch.forEach(({ resolve }, i) => {
                const offset = answer.baseOffset === null ? null : answer.baseOffset + i;
                resolve({ partition: lane.partition, offset, duplicate: answer.duplicate });
            });
        }
        catch (error) {
            lane.closed = hasCode(error, "topic-closed");
            const refused = error instanceof OncelogError && error.outcome === "not-applied";
            const lost = refused && ["out-of-order-sequence", "unknown-producer-id", "producer-expired"].includes(error.code);
            if (lost && !this.#name && !renumbered) {
                this.#renumber(lane);
                return this.#store(lane, batch, true);
            }
            const badRecord = refused && blamesContent(error);
            if (badRecord && batch.length > 1) {
                // Store the others without it.
                const half = batch.length >> 1;
                await this.#store(lane, batch.slice(0, half));
                return this.#store(lane, batch.slice(half));
            }
            if (this.#name)
                lane.failure ??= error; // later records must not get its sequence
            else if (!badRecord && !lane.closed)
                this.#renumber(lane);
            for (const { reject } of batch)
                reject(error);
        }
    }
    async #append(lane, batch) {
        if (lane.failure)
            throw stopped(lane.failure);
        if (!lane.producer) {
            // The server could take the numbers of a new lane for a retry.
            if ((await this.#topics.get(lane.topic)).closedAt)
                throw closed(lane.topic);
            const producer = this.#claim();
            await producer;
            lane.producer = producer;
            lane.place = this.#name ? await this.#place(lane.topic, lane.partition) : start;
        }
        const { pid, epoch } = await lane.producer;
        const records = batch.map(({ record }) => record).join();
        return this.#server.call("POST", path("topics", lane.topic, "partitions", lane.partition, "batches"), {
            member: "nextSeq",
            deadline: Math.max(...batch.map(({ deadline }) => deadline)),
            body: `{"pid":${pid},"epoch":${epoch},"baseSeq":${lane.place.nextSeq},"records":[${records}]}`,
        });
    }
    /** Starts again at 0 with a new producer id, so that requests still on their way cannot interfere. */
    #renumber(lane) {
        if (this.#producer === lane.producer)
            this.#producer = undefined;
        lane.producer = undefined;
    }
}
function closed(topic) {
    return new OncelogError({ code: "topic-closed", detail: `the topic ${topic} is closed`, outcome: "not-applied", retryable: false }, 409);
}
function stopped(failure) {
    const detail = `this record was not sent, because an earlier record has failed: ${failure.message}`;
    return new OncelogError({ code: "stopped", detail, outcome: "not-applied", retryable: false });
}
