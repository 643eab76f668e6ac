// The producer accepts the records of `send`, and hands each to the sender of its partition, which sends it in the background.
//
// A named producer can continue an earlier run in two ways. With `resume`, the program sends its whole input again, and the
// `RecordSkipper` leaves out what is stored. With `place`, the program asks how many records are stored, and skips them itself.
//
// A producer without a name follows a change of a topic's partition count. Its batches say which count has routed them, and a single
// server refuses them if the topic has another. The producer then holds the topic's new records back until all of its senders are
// idle, and first routes the records that those have given back. A record therefore never overtakes an earlier one with its key.
import { autoCreatePauses, hasAnyCode, hasCode, invalid, markStopped, OncelogError, stopped } from "../errors.js";
import { encode, route } from "../record.js";
import { deletedTopic } from "../topics.js";
import { Combiner } from "./combiner.js";
import { PartitionSender } from "./partition_sender.js";
import { RecordSkipper } from "./resume.js";
export class Producer {
    #topics;
    #buffer;
    #ids;
    #context;
    /** It is set only with `resume`. */
    #skipper;
    /** The senders by topic and partition. */
    #senders = new Map();
    /** The records that wait for their topic's metadata, oldest first, by topic. `routed` resolves when none is left. */
    #unrouted = new Map();
    /** The partition count that has routed the records in each topic's senders, if the server checks it. It changes only while they are idle. */
    #partitionCounts = new Map();
    /** The counter that distributes records without a key among the partitions. */
    #roundRobin = 0;
    /** True if the program resumes or has called `place`. Sequence numbers then count its input, so no record may be left out. */
    #countsRecords;
    /** The error that has stopped the producer. Later records are refused. */
    #failure;
    #closed = false;
    #hasWarnedOfKeys = false;
    #hasWarnedOfStop = false;
    constructor(server, topics, buffer, ids, { producer: name, resume = false }) {
        if (![false, true, "unchecked"].includes(resume))
            throw invalid('resume must be true, false or "unchecked"');
        if (resume && !name)
            throw invalid('resume needs a named producer, as in { producer: "NAME", resume: true }');
        this.#topics = topics;
        this.#buffer = buffer;
        this.#ids = ids;
        this.#skipper = resume && name ? new RecordSkipper(server, this.#ids, name, resume !== "unchecked") : undefined;
        this.#countsRecords = Boolean(resume);
        const onStopped = (sender, error) => this.#noteStoppedSender(sender, error);
        const onClosed = (sender) => {
            this.#dropSender(sender);
            return topics.forget(sender.topic);
        };
        const explain = (sender, error) => this.#skipper?.explain(sender.topic, sender.partition, error) ?? error;
        const onMisrouted = (topic, records) => this.#routeAgain(topic, records);
        this.#context = { server, combiner: new Combiner(server), topics, buffer, explain, ids: this.#ids, onStopped, onMisrouted, onClosed };
    }
    send(topic, value, options) {
        if (this.#closed)
            return Promise.reject(markStopped(invalid("the client is closed, so this record would not be stored")));
        let pending;
        try {
            this.#throwIfStopped();
            pending = this.#buffer.add(encode(topic, value, options));
        }
        catch (error) {
            return this.refuse(topic, error);
        }
        const earlier = this.#unrouted.get(topic);
        const needsCurrentCount = pending.record.key !== undefined && pending.record.partition === undefined && this.#ids.name === undefined;
        const metadata = needsCurrentCount ? this.#topics.peekCurrent(topic) : (this.#skipper ?? this.#topics).peek(topic);
        if (earlier)
            earlier.records.push(pending);
        else if (metadata && !this.#hasCountChanged(topic, metadata))
            this.#route(pending, metadata);
        else
            this.#routeLater(topic, [pending]);
        return pending.result;
    }
    /** Fails a record that has not reached the buffer. */
    refuse(topic, error) {
        // Otherwise the next record would get this one's sequence number, and the count of stored records would be wrong.
        if (this.#countsRecords || (this.#ids.name && hasCode(error, "blocked")))
            this.#stop(error);
        this.#buffer.noteError(topic, error);
        return Promise.reject(error);
    }
    /** Refuses all further records. */
    #stop(failure) {
        this.#failure ??= failure;
        this.#warnOfStop("at all", failure);
    }
    #noteStoppedSender({ topic, partition }, failure) {
        const isEndOfStream = hasCode(failure, "topic-closed");
        if (this.#skipper)
            this.#stop(failure);
        else if (!isEndOfStream)
            this.#warnOfStop(`to partition ${partition} of ${topic}, and perhaps to others,`, failure);
    }
    /** Warns once that the producer has stopped. A program that ignores its errors would not notice that they are permanent. */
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
        const concernsInput = this.#skipper && hasAnyCode(failure, ["sequence-reused", "unsupported"]);
        throw concernsInput ? markStopped(failure) : stopped(failure);
    }
    /** Stops accepting records, flushes, and checks that a resumed input was complete. */
    async close() {
        this.#closed = true;
        try {
            await this.#buffer.flush();
            await this.checkInputStored();
        }
        finally {
            this.#skipper?.cancelExitWarning();
        }
    }
    /** Throws unless a resuming producer has stored its whole input, for one topic or for all. */
    async checkInputStored(topic) {
        if (!this.#skipper)
            return;
        if (this.#failure)
            throw this.#failure;
        await this.#skipper.checkComplete(topic);
    }
    /** Waits for the records that were sent to a topic so far. Returns errors if any has failed since the last call. */
    flushTopic(topic) {
        return this.#buffer.flushTopic(topic);
    }
    /** Calls `end`, which closes or deletes a topic, and then drops the state of that topic. */
    async endTopic(topic, end) {
        const before = Array.from(this.#senders.get(topic)?.values() ?? [], (sender) => ({ sender, position: sender.position }));
        const response = await end();
        await this.#topics.forget(topic);
        this.#skipper?.forgetTopic(topic);
        // The claim of the producer's name has returned the positions of earlier runs. They may include this topic, even if it has no
        // sender in this run.
        this.#ids.positionsAreStale = true;
        // A sender that has stored more meanwhile may have done so in a recreated topic, so it must keep its sequence.
        for (const { sender, position } of before)
            if (sender.position === position && !sender.running)
                this.#dropSender(sender);
        return response;
    }
    #dropSender(sender) {
        const senders = this.#senders.get(sender.topic);
        if (senders?.get(sender.partition) !== sender)
            return;
        senders.delete(sender.partition);
        this.#ids.positionsAreStale = true;
        if (senders.size > 0)
            return;
        this.#senders.delete(sender.topic);
        this.#partitionCounts.delete(sender.topic);
    }
    #hasCountChanged(topic, { partitions }) {
        return partitions !== (this.#partitionCounts.get(topic) ?? partitions);
    }
    /** Puts records that a sender has given back among those that wait for their topic's metadata, in the order of their calls. */
    #routeAgain(topic, records) {
        const waiting = this.#unrouted.get(topic)?.records;
        if (!waiting) {
            this.#routeLater(topic, records);
            return;
        }
        for (const pending of records)
            waiting.push(pending);
        waiting.sort((a, b) => a.number - b.number);
    }
    /** Waits until the senders of a topic have stored, failed or given back all records, so that another count may route the next. */
    async #drainSenders(topic) {
        await Promise.all(Array.from(this.#senders.get(topic)?.values() ?? [], ({ running }) => running));
        this.#partitionCounts.delete(topic);
    }
    /** Holds records back until their topic's metadata is known. Later records of the topic join them. */
    #routeLater(topic, records) {
        this.#unrouted.set(topic, { records, routed: this.#lookUpAndRoute(topic, records) });
    }
    /** Looks up a topic's metadata, and then routes the records that have waited for it, in their order. */
    async #lookUpAndRoute(topic, waiting) {
        const renewal = this.#ids.name === undefined && this.#topics.whenCurrent(topic);
        if (renewal)
            await renewal;
        while (waiting.length > 0) {
            const lastBeforeLookup = waiting.at(-1)?.number ?? -1;
            try {
                const metadata = await this.#lookUp(topic, { deadline: (retryAt, error) => this.#expireUnrouted(waiting, retryAt, error) });
                if (this.#skipper)
                    await this.#skipper.load();
                if (this.#hasCountChanged(topic, metadata))
                    await this.#drainSenders(topic);
                for (const pending of waiting)
                    this.#route(pending, metadata);
                break;
            }
            catch (error) {
                if (this.#countsRecords)
                    this.#stop(error); // later records must not get these records' sequence numbers
                // The topic may have been created since the lookup began, so the records that were sent meanwhile need another one.
                const mayExistNow = hasCode(error, "unknown-topic") && !this.#countsRecords;
                const failed = mayExistNow ? waiting.filter((pending) => pending.number <= lastBeforeLookup) : waiting;
                for (const pending of waiting.splice(0, failed.length))
                    this.#buffer.reject(pending, error);
            }
        }
        this.#unrouted.delete(topic);
    }
    #lookUp(topic, options) {
        return this.#topics.get(topic, options).catch((error) => {
            // `autoCreatePauses` holds the errors of topics that were deleted recently. Once the program has called `place`, a failed
            // lookup stops the producer in all topics, but a deleted topic must stop only its own sender. So a producer that does not
            // need the partition count to route keys continues with the placeholder metadata `deletedTopic`.
            const routesKeys = this.#ids.name === undefined || this.#skipper;
            if (routesKeys || !autoCreatePauses.has(error))
                throw error;
            return deletedTopic;
        });
    }
    /**
     * Called when the lookup of a topic has failed, and would be retried at `retryAt`. Rejects the waiting records whose deadline is
     * before that. If all of them must fail, it returns true instead, which ends the lookup with its error.
     */
    #expireUnrouted(waiting, retryAt, error) {
        // `place` and `resume` count the stored records, so none may be missing: they all fail with the oldest.
        const decisive = this.#countsRecords ? waiting[0] : waiting.at(-1);
        if (!decisive || retryAt > decisive.deadline)
            return true;
        this.#buffer.rejectOverdue(waiting, retryAt, error);
        return false;
    }
    /** Enqueues a record, unless an earlier run has stored it, or the record shows that the input has changed. */
    #route(pending, metadata) {
        const result = this.#skipper?.accept(pending.record, metadata);
        if (!result) {
            this.#enqueue(pending, metadata);
        }
        else if (result instanceof OncelogError) {
            this.#stop(result);
            this.#buffer.reject(pending, result);
        }
        else {
            this.#buffer.resolve(pending, result);
        }
    }
    /** Hands a record to the sender of its partition. */
    #enqueue(pending, metadata) {
        const { record } = pending;
        const { topic } = record;
        // A named producer stays in one partition, or `place` could not count the records. With `resume`, the record already has its
        // partition.
        const partition = this.#ids.name === undefined ? route(record, metadata.partitions, () => this.#roundRobin++) : (record.partition ?? 0);
        const ignoresKey = this.#ids.name !== undefined && record.partition === undefined && record.key !== undefined && metadata.partitions > 1;
        if (ignoresKey && !this.#hasWarnedOfKeys) {
            this.#hasWarnedOfKeys = true;
            console.warn(`${topic}: the named producer "${this.#ids.name}" sends all keys to partition 0; with resume, a new import spreads them`);
        }
        // A gateway's own count can be stale, so it checks none.
        const isCountChecked = this.#ids.name === undefined && record.partition === undefined && !metadata.inKafka;
        pending.partitionCount = isCountChecked ? metadata.partitions : undefined;
        if (isCountChecked)
            this.#partitionCounts.set(topic, metadata.partitions);
        let sender = this.#senders.get(topic)?.get(partition);
        if (!sender) {
            sender = new PartitionSender(this.#context, topic, partition, metadata);
            this.#senders.set(topic, (this.#senders.get(topic) ?? new Map()).set(partition, sender));
        }
        sender.add(pending);
    }
    /** Returns how many records the named producer has stored in a partition, in all of its runs, and the offset of the last. */
    async place(topic, partition) {
        if (this.#ids.name === undefined)
            throw new TypeError("place() needs a named producer; create the client as new Client(url, { producer: NAME })");
        if (this.#skipper) {
            throw new TypeError("place() cannot be used with resume, which skips stored records itself; send them all");
        }
        if (!Number.isInteger(partition))
            throw invalid("the partition must be an integer"); // "0" would find no records
        this.#countsRecords = true;
        await this.#lookUp(topic);
        await this.#unrouted.get(topic)?.routed; // records that were sent earlier may be waiting for another lookup
        const sender = this.#senders.get(topic)?.get(partition);
        await sender?.running; // or the position would omit records in flight, and the program would send them again
        // Return a copy, because a caller that counts `nextSeq` down must not change the sequence numbers of later batches.
        return { ...(sender?.position ?? (await this.#ids.startPosition(topic, partition))) };
    }
}
