import { hasCode, stopped } from "./errors.js";
import { Identities } from "./identities.js";
import { Lane } from "./lane.js";
import { encode, route } from "./record.js";
export class Producer {
    #topics;
    #backlog;
    #ids;
    #shared;
    /** By topic and partition. */
    #lanes = new Map();
    /** The records that wait for the description of their topic. */
    #unrouted = new Map();
    #turn = 0;
    /** The program has called `place`, so no record may be missing. */
    #counted = false;
    /** The error after which no more records are taken. */
    #failure;
    constructor(server, topics, backlog, name) {
        this.#topics = topics;
        this.#backlog = backlog;
        this.#ids = new Identities(server, name);
        const onClosed = (lane) => {
            this.#drop(lane);
            return topics.forget(lane.topic);
        };
        this.#shared = { server, topics, backlog, ids: this.#ids, onClosed };
    }
    send(topic, value, options) {
        let sent;
        try {
            if (this.#failure)
                throw stopped(this.#failure);
            sent = this.#backlog.add(encode(topic, value, options));
        }
        catch (error) {
            // Later records must not get its sequence.
            if (this.#counted || (this.#ids.name && hasCode(error, "blocked")))
                this.#failure ??= error;
            this.#backlog.report(topic, error);
            return Promise.reject(error);
        }
        const earlier = this.#unrouted.get(topic);
        const shape = this.#topics.peek(topic);
        if (earlier)
            earlier.push(sent);
        else if (shape)
            this.#route(sent, shape);
        else
            void this.#routeLater(topic, [sent]);
        return sent.outcome;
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
            const shape = await this.#topics.get(topic);
            for (const sent of waiting)
                this.#route(sent, shape);
        }
        catch (error) {
            if (this.#counted)
                this.#failure ??= error; // later records must not get their sequences
            for (const sent of waiting)
                this.#backlog.reject(sent, error);
        }
        this.#unrouted.delete(topic);
    }
    /** Puts a record into the lane of its partition. */
    #route(sent, shape) {
        const { record } = sent;
        const { topic } = record;
        // A named producer stays in one partition, or `place` could not count the records.
        const partition = this.#ids.name === undefined ? route(record, shape.partitions, () => this.#turn++) : (record.partition ?? 0);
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
        this.#counted = true;
        await this.#topics.get(topic); // records sent before may be waiting for it too
        const lane = this.#lanes.get(topic)?.get(partition);
        await lane?.work; // or the program would send their lines again
        return lane?.place ?? this.#ids.place(topic, partition);
    }
}
