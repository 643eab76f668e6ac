// The producer: it puts each record into the lane of its partition, which sends it in the background.
import { autoCreatePauses, hasAnyCode, hasCode, invalid, markStopped, OncelogError, stopped } from "../errors.js";
import { encode, route } from "../record.js";
import { deletedTopic } from "../topics.js";
import { Combiner } from "./combiner.js";
import { Lane } from "./partition_sender.js";
import { Resumer } from "./resume.js";
export class Producer {
    #topics;
    #backlog;
    #ids;
    #shared;
    #resumer;
    /** By topic and partition. */
    #lanes = new Map();
    /** The records that wait for the description of their topic. */
    #unrouted = new Map();
    #turn = 0;
    /** The program resumes or has called `place`, so no record may be missing. */
    #counted;
    /** The error after which no more records are taken. */
    #failure;
    #closed = false;
    #hasWarnedOfKeys = false;
    #hasWarnedOfStop = false;
    constructor(server, topics, backlog, ids, { producer: name, resume = false }) {
        if (![false, true, "unchecked"].includes(resume))
            throw invalid('resume must be true, false or "unchecked"');
        if (resume && !name)
            throw invalid('resume needs a named producer, as in { producer: "NAME", resume: true }');
        this.#topics = topics;
        this.#backlog = backlog;
        this.#ids = ids;
        this.#resumer = resume && name ? new Resumer(server, this.#ids, name, resume !== "unchecked") : undefined;
        this.#counted = Boolean(resume);
        const onStopped = (lane, error) => this.#noteStoppedLane(lane, error);
        const onClosed = (lane) => {
            this.#drop(lane);
            return topics.forget(lane.topic);
        };
        const explain = (lane, error) => this.#resumer?.explain(lane.topic, lane.partition, error) ?? error;
        this.#shared = { server, combiner: new Combiner(server), topics, backlog, explain, ids: this.#ids, onStopped, onClosed };
    }
    send(topic, value, options) {
        if (this.#closed)
            return Promise.reject(markStopped(invalid("the client is closed, so this record would not be stored")));
        let sent;
        try {
            this.#throwIfStopped();
            sent = this.#backlog.add(encode(topic, value, options));
        }
        catch (error) {
            // Later records must not get its sequence.
            if (this.#counted || (this.#ids.name && hasCode(error, "blocked")))
                this.#stop(error);
            this.#backlog.report(topic, error);
            return Promise.reject(error);
        }
        const earlier = this.#unrouted.get(topic);
        const shape = (this.#resumer ?? this.#topics).peek(topic);
        if (earlier)
            earlier.push(sent);
        else if (shape)
            this.#route(sent, shape);
        else
            void this.#routeLater(topic, [sent]);
        return sent.outcome;
    }
    /** Refuses all further records. */
    #stop(failure) {
        this.#failure ??= failure;
        this.#warnOfStop("at all", failure);
    }
    #noteStoppedLane({ topic, partition }, failure) {
        const isEndOfStream = hasCode(failure, "topic-closed");
        if (this.#resumer)
            this.#stop(failure);
        else if (!isEndOfStream)
            this.#warnOfStop(`to partition ${partition} of ${topic}, and perhaps to others,`, failure);
    }
    /** Tells a program that ignores its errors that they will not end by themselves. */
    #warnOfStop(where, failure) {
        if (this.#hasWarnedOfStop)
            return;
        this.#hasWarnedOfStop = true;
        const reason = Object(failure).message ?? String(failure);
        console.warn(`the named producer "${this.#ids.name}" has stopped, and sends no more records ${where} until you create a new client: ${reason}`);
    }
    #throwIfStopped() {
        const failure = this.#failure;
        if (!failure)
            return;
        // An error about the whole input keeps its code, whichever record gets it.
        const concernsInput = this.#resumer && hasAnyCode(failure, ["sequence-reused", "unsupported"]);
        throw concernsInput ? markStopped(failure) : stopped(failure);
    }
    /** Takes no more records, flushes, and checks a resumed input. */
    async close() {
        this.#closed = true;
        try {
            await this.#backlog.flush();
            await this.checkInputStored();
        }
        finally {
            this.#resumer?.cancelExitWarning();
        }
    }
    /** Throws unless a resuming producer has stored its whole input, for one topic or for all. */
    async checkInputStored(topic) {
        if (!this.#resumer)
            return;
        if (this.#failure)
            throw this.#failure;
        await this.#resumer.checkComplete(topic);
    }
    /** Waits for the records that were sent to a topic so far. Returns errors if any has failed since the last call. */
    settle(topic) {
        return this.#backlog.settle(topic);
    }
    /** Forgets a topic once `end` has closed or deleted it. */
    async ending(topic, end) {
        const before = Array.from(this.#lanes.get(topic)?.values() ?? [], (lane) => ({ lane, place: lane.place }));
        const answer = await end();
        await this.#topics.forget(topic);
        this.#resumer?.forgetTopic(topic);
        this.#ids.placesAreStale = true; // also without a lane: the claim may list records of earlier runs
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
        this.#ids.placesAreStale = true;
    }
    async #routeLater(topic, waiting) {
        this.#unrouted.set(topic, waiting);
        try {
            const shape = await this.#lookUp(topic, { deadline: (retryAt, error) => this.#expireUnrouted(waiting, retryAt, error) });
            if (this.#resumer)
                await this.#resumer.load();
            for (const sent of waiting)
                this.#route(sent, shape);
        }
        catch (error) {
            if (this.#counted)
                this.#stop(error); // later records must not get their sequences
            for (const sent of waiting)
                this.#backlog.reject(sent, error);
        }
        this.#unrouted.delete(topic);
    }
    #lookUp(topic, options) {
        return this.#topics.get(topic, options).catch((error) => {
            // After `place`, a failed lookup stops a named producer in all topics. One deleted stream must stop only its own lane.
            const routesKeys = this.#ids.name === undefined || this.#resumer;
            if (routesKeys || !autoCreatePauses.has(error))
                throw error;
            return deletedTopic;
        });
    }
    /** Fails the records that cannot wait for the next lookup of their topic. Returns true instead if all of them must fail. */
    #expireUnrouted(waiting, retryAt, error) {
        // `place` and `resume` count the stored records, so none may be missing: they all fail with the oldest.
        const decisive = this.#counted ? waiting[0] : waiting.at(-1);
        if (!decisive || retryAt > decisive.deadline)
            return true;
        this.#backlog.rejectOverdue(waiting, retryAt, error);
        return false;
    }
    /** Queues a record, unless an earlier run has stored it, or it shows that the input has changed. */
    #route(sent, shape) {
        const outcome = this.#resumer?.accept(sent.record, shape);
        if (!outcome) {
            this.#queue(sent, shape);
        }
        else if (outcome instanceof OncelogError) {
            this.#stop(outcome);
            this.#backlog.reject(sent, outcome);
        }
        else {
            this.#backlog.resolve(sent, outcome);
        }
    }
    /** Puts a record into the lane of its partition. */
    #queue(sent, shape) {
        const { record } = sent;
        const { topic } = record;
        // A named producer stays in one partition, or `place` could not count the records. If it resumes, the record has
        // been given its partition already.
        const partition = this.#ids.name === undefined ? route(record, shape.partitions, () => this.#turn++) : (record.partition ?? 0);
        const ignoresKey = this.#ids.name !== undefined && record.partition === undefined && record.key !== undefined && shape.partitions > 1;
        if (ignoresKey && !this.#hasWarnedOfKeys) {
            this.#hasWarnedOfKeys = true;
            console.warn(`${topic}: the named producer "${this.#ids.name}" sends all keys to partition 0; with resume, a new import spreads them`);
        }
        let lane = this.#lanes.get(topic)?.get(partition);
        if (!lane) {
            lane = new Lane(this.#shared, topic, partition, shape);
            this.#lanes.set(topic, (this.#lanes.get(topic) ?? new Map()).set(partition, lane));
        }
        lane.add(sent);
    }
    async place(topic, partition) {
        if (this.#ids.name === undefined)
            throw new TypeError("place() needs a named producer; create the client as new Client(url, { producer: NAME })");
        if (this.#resumer) {
            throw new TypeError("place() cannot be used with resume, which skips stored records itself; send them all");
        }
        if (!Number.isInteger(partition))
            throw invalid("the partition must be an integer"); // "0" would find no records
        this.#counted = true;
        await this.#lookUp(topic); // records sent before may be waiting for it too
        const lane = this.#lanes.get(topic)?.get(partition);
        await lane?.work; // or the program would send their lines again
        // It returns a copy, because a caller that counts `nextSeq` down must not change the sequence numbers of later batches.
        return { ...(lane?.place ?? (await this.#ids.place(topic, partition))) };
    }
}
