// The producer: numbered batches, sent in the background.
import { OncelogError } from "./errors.js";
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
    #lanes = new Map();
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
    async send(encode) {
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
        const name = `${topic}/${partition}`;
        const maxChars = Math.min(maxBatchChars, shape.maxBatchBytes / 3); // UTF-8 has up to 3 bytes for each
        const lane = this.#lanes.get(name) ?? { topic, partition, maxChars, waiting: [], place: start };
        this.#lanes.set(name, lane);
        return new Promise((resolve, reject) => {
            lane.waiting.push({ record: json, deadline, resolve, reject });
            lane.work ??= this.#work(lane);
        });
    }
    async place(topic, partition) {
        if (this.#name === undefined)
            throw new TypeError("only a named producer has a place: new Client(url, { producer })");
        this.#counted = true;
        await this.#topics.get(topic); // records sent before may be waiting for it too
        const lane = this.#lanes.get(`${topic}/${partition}`);
        await lane?.work; // or the program would send their lines again
        return lane?.producer ? lane.place : this.#place(topic, partition);
    }
    async #place(topic, partition) {
        const { partitions = [] } = await this.#claim();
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
    }
    /** Sends a batch until its outcome is known. Only then can the next batch be numbered. */
    async #store(lane, batch, renumbered = false) {
        try {
            const answer = await this.#append(lane, batch);
            lane.place = { nextSeq: lane.place.nextSeq + batch.length, lastOffset: answer.lastOffset };
            batch.forEach(({ resolve }, i) => {
                const offset = answer.baseOffset === null ? null : answer.baseOffset + i;
                resolve({ partition: lane.partition, offset, duplicate: answer.duplicate });
            });
        }
        catch (error) {
            const refused = error instanceof OncelogError && error.outcome === "not-applied";
            const lost = refused && ["out-of-order-sequence", "unknown-producer-id", "producer-expired"].includes(error.code);
            if (lost && !this.#name && !renumbered) {
                this.#renumber(lane);
                return this.#store(lane, batch, true);
            }
            const badRecord = refused && [400, 413, 422].includes(error.status);
            if (badRecord && batch.length > 1) {
                // Store the others without it.
                const half = batch.length >> 1;
                await this.#store(lane, batch.slice(0, half));
                return this.#store(lane, batch.slice(half));
            }
            if (this.#name)
                lane.failure ??= error; // later records must not get its sequence
            else if (!badRecord)
                this.#renumber(lane);
            for (const { reject } of batch)
                reject(error);
        }
    }
    async #append(lane, batch) {
        if (lane.failure)
            throw stopped(lane.failure);
        if (!lane.producer) {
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
function stopped(failure) {
    const detail = `an earlier record has failed: ${failure.message}`;
    return new OncelogError({ code: "stopped", detail, outcome: "not-applied", retryable: false });
}
