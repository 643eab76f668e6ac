"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.PartitionSender = void 0;
// A partition sender batches the records of one partition, sends them, and retries until each is stored or has failed. These
// rules keep the records in order, and store none twice:
//
// - Up to five batches are in flight, counted from the oldest that has not completed. The server remembers no more than five.
// - Only the oldest batch is ever resent. After a failure, no new batch is sent until the failed ones have completed.
// - A batch that was sent gets new sequence numbers only if it cannot be stored under its old ones, because an earlier batch will
//   never be stored.
//
// When a batch fails permanently, a producer without a name continues at sequence 0, under a new epoch or a new producer id. To
// "renumber" a batch is to send it again in that new sequence. A named producer has only one sequence, so its sender stops instead.
//
// If a batch is refused because the topic's partition count has changed, the sender gives all of its records back to the producer.
//
// `server.attempt` sends a request once, and `server.call` retries it until its deadline.
const errors_js_1 = require("../errors.js");
const server_js_1 = require("../server.js");
const topics_js_1 = require("../topics.js");
const retry_age_js_1 = require("../transport/retry_age.js");
const gather_js_1 = require("./gather.js");
const losses_js_1 = require("./losses.js");
const producer_id_js_1 = require("./producer_id.js");
const maxInFlight = 5;
const maxBatchRecords = 1_000;
const maxBatchChars = 512 << 10;
/** Kafka has no higher epoch. */
const maxEpoch = 32_766;
class PartitionSender {
    topic;
    partition;
    /** The next sequence number and the last offset, as of the last stored batch. It is undefined until the first batch is sent. */
    position;
    /** The send loop, while it runs. It ends when all records are stored or have failed. */
    running;
    #context;
    /** True if the server stores its records in Kafka. */
    #inKafka;
    /**
     * The size limit for a batch, in characters of JSON. It is so low that a batch within it never exceeds the topic's limit in
     * bytes. A record that is larger than this gets a batch of its own.
     */
    #maxChars;
    /** The records that are not in a batch yet. `#waitingChars` is the length of their JSON. */
    #waiting = [];
    #waitingChars = 0;
    /** The batches that have not completed, oldest first. */
    #inflight = [];
    #producerId;
    /** True if a request for a producer id has failed since the last batch was stored. */
    #idRequestFailed = false;
    /** How often the oldest batch has been given a new id. */
    #renumberings = 0;
    /** The error that has stopped a named producer in this partition. */
    #failure;
    /** True if the last batch was refused because the topic is closed. */
    #isTopicClosed = false;
    /**
     * False if the last batch has failed, or if the topic may be missing, because a combined request does not create it. The next
     * batch is then sent alone, so that its failure does not pause combining for the other partitions.
     */
    #expectsSuccess;
    constructor(context, topic, partition, { maxBatchBytes, inKafka }) {
        this.#context = context;
        this.#inKafka = inKafka;
        this.topic = topic;
        this.partition = partition;
        this.#maxChars = Math.min(maxBatchChars, maxBatchBytes / 3); // UTF-8 needs up to 3 bytes for each character
        this.#expectsSuccess = context.topics.exists(topic);
    }
    add(pending) {
        this.#waiting.push(pending);
        this.#waitingChars += pending.record.json.length;
        this.running ??= this.#run();
        this.#sendAhead();
    }
    async #run() {
        while (this.#waiting.length > 0) {
            await (0, gather_js_1.gather)(() => this.#waiting.length, maxBatchRecords);
            this.#inflight.push(this.#takeBatch());
            for (let oldest = this.#inflight[0]; oldest; oldest = this.#inflight[0]) {
                try {
                    this.#completeOldest(oldest, await this.#sendWithRetries(oldest));
                }
                catch (error) {
                    await this.#recover(oldest, error);
                }
            }
        }
        this.running = undefined;
        if (this.#isTopicClosed)
            await this.#context.onClosed(this);
    }
    /** Makes a batch of the first waiting records. */
    #takeBatch() {
        let count = 0;
        let chars = 0;
        for (const { record } of this.#waiting) {
            if (count === maxBatchRecords || (count > 0 && chars + record.json.length > this.#maxChars))
                break;
            chars += record.json.length;
            count++;
        }
        this.#waitingChars -= chars;
        return { records: this.#waiting.splice(0, count), isNew: true };
    }
    /** Sends full batches behind those in flight. A partial batch waits for the responses, so that it can collect more records. */
    #sendAhead() {
        const inflight = this.#inflight;
        while (this.#waiting.length >= maxBatchRecords || this.#waitingChars > this.#maxChars) {
            if (inflight.length === 0 || inflight.length >= maxInFlight || inflight.some(({ firstAttempt }) => !firstAttempt || firstAttempt.failed))
                return;
            // On a slow link, a batch could arrive long before its predecessor, be refused, and have to be sent again. So it is sent
            // ahead only if the upload budget has space. The size of the last batch serves as the estimate for the next one: the budget
            // grows with the sizes that were really sent, so a higher estimate might never fit.
            if (!this.#context.server.uplink.canSpare(inflight.at(-1)?.firstAttempt?.request.body?.length ?? 0))
                return;
            if (!this.#context.ids.isOwn(this.#producerId))
                return;
            const batch = this.#takeBatch();
            batch.firstAttempt = this.#sendOnce(batch, inflight);
            inflight.push(batch);
        }
    }
    /** Gives a batch the sequence numbers after the batches `ahead` of it, and makes its first attempt. */
    #sendOnce(batch, ahead) {
        const { records, isNew = false } = batch;
        const baseSeq = ahead.reduce((seq, earlier) => seq + earlier.records.length, this.#nextSeq);
        const json = records.map(({ record }) => record.json).join();
        const body = `{"pid":${this.#producerId?.pid},"epoch":${this.#producerId?.epoch},"baseSeq":${baseSeq},"records":[${json}]}`;
        const retryAges = baseSeq === 0 ? [new retry_age_js_1.RetryAge()] : [];
        const partitionCount = partitionCountOf(batch);
        const prefer = partitionCount === undefined ? undefined : `partition-count=${partitionCount}`;
        const request = { expectsField: "nextSeq", deadline: 0, upload: true, prefer, body, bookmark: records.at(-1)?.record.bookmark, retryAges };
        const numbered = { topic: this.topic, partition: this.partition, partitionCount, baseSeq, count: records.length, url: this.#url, request };
        const isPipelined = ahead.length > 0;
        const mayCombine = isNew && !isPipelined && this.#expectsSuccess;
        const firstAttempt = { request, attempt: this.#context.combiner.attempt(numbered, mayCombine), isPipelined, failed: false };
        batch.isNew = false;
        firstAttempt.attempt.then((attempt) => {
            firstAttempt.failed = "error" in attempt;
        });
        return firstAttempt;
    }
    /** Sends the oldest batch until it is stored, is refused, or has been tried for too long. */
    async #sendWithRetries(oldest) {
        if (!this.#inflight.some(({ firstAttempt }) => firstAttempt))
            await this.#ensureProducerId();
        oldest.firstAttempt ??= this.#sendOnce(oldest, []);
        this.#sendAhead();
        const { request, isPipelined } = oldest.firstAttempt;
        const attempt = await oldest.firstAttempt.attempt;
        if ("answer" in attempt)
            return attempt.answer;
        // A pipelined batch may have been refused only because it arrived before its predecessor, so that refusal does not count.
        const counted = isPipelined && (0, errors_js_1.isRefusal)(attempt.error) ? undefined : attempt;
        return this.#context.server.call("POST", this.#url, { ...request, deadline: this.#deadline }, counted);
    }
    /** Gets a producer id if the sender needs one. Call it only while no batch has been sent under its current sequence numbers. */
    async #ensureProducerId() {
        const { ids, topics } = this.#context;
        if (this.#failure)
            throw (0, errors_js_1.stopped)(this.#failure);
        if (ids.isOwn(this.#producerId))
            return;
        this.#discardId();
        const deadline = this.#deadlineForId();
        try {
            // A new sender's sequence starts again, so in a closed topic the server could mistake its batch for a retry, and
            // acknowledge it.
            if ((await topics.get(this.topic, { deadline })).closedAt)
                throw topicClosedError(this.topic);
            const producerId = await ids.current(deadline);
            this.position = await ids.startPosition(this.topic, this.partition, deadline);
            this.#producerId = producerId;
        }
        catch (error) {
            this.#idRequestFailed = true;
            if (ids.name === undefined)
                this.#rejectOverdue(error); // a named producer stops, which fails all of its records
            throw error;
        }
    }
    /**
     * Returns the deadline for requesting a producer id. Normally that is the deadline of the records. But records can use up their
     * time without an outage, behind other batches or while the program is paused. The request then gets a new deadline, or one lost
     * response would fail them all. After such a request has failed, the next ones get no extra time until a batch is stored.
     */
    #deadlineForId() {
        const mayHaveWaited = this.#nextSeq > 0 || this.#deadline < performance.now();
        return mayHaveWaited && !this.#idRequestFailed ? this.#context.server.deadline() : this.#deadline;
    }
    /** Fails the waiting records whose time is up. Otherwise each of their batches would wait for a timeout of its own. */
    #rejectOverdue(error) {
        const overdue = this.#context.buffer.rejectOverdue(this.#waiting, performance.now(), error);
        for (const { record } of overdue)
            this.#waitingChars -= record.json.length;
    }
    #completeOldest(oldest, ack) {
        this.#inflight.shift();
        this.#isTopicClosed = this.#idRequestFailed = false;
        this.#renumberings = 0;
        this.#expectsSuccess = true;
        this.position = { nextSeq: this.#nextSeq + oldest.records.length, lastOffset: ack.lastOffset };
        this.#acknowledge(oldest, ack);
    }
    #acknowledge({ records }, { baseOffset, duplicate, uncompared }) {
        records.forEach((pending, i) => {
            const offset = baseOffset === null ? null : baseOffset + i;
            this.#context.buffer.resolve(pending, { partition: this.partition, offset, duplicate, uncompared: Boolean(uncompared) });
        });
    }
    /** Fails the records of a batch. If this is the error that has stopped a named producer, it also reports the stop. */
    #reject({ records }, error) {
        const { ids, topics, explain, onStopped } = this.#context;
        const explained = explain(this, error);
        if (ids.name === undefined)
            topics.noteFailedWrite(this.topic, this.partition, error);
        else if (error === this.#failure)
            onStopped(this, explained);
        for (const pending of records)
            this.#context.buffer.reject(pending, explained);
    }
    /** Handles a failure of the oldest batch that resending it unchanged cannot fix. */
    async #recover(oldest, error) {
        const { records } = oldest;
        this.#expectsSuccess = false;
        if ((0, topics_js_1.mayBlameCount)(error) && (await this.#isMisrouted(oldest)))
            return this.#giveRecordsBack(error);
        if (error instanceof errors_js_1.OncelogError) {
            this.#warnOfLoss(error);
            const { code, problem } = error;
            if (code === "producer-expired" && typeof problem?.lastSeq === "number" && problem.lastEpoch === this.#producerId?.epoch) {
                // The producer has expired, so the server accepts nothing more from it. Its last stored sequence shows the batch's
                // outcome.
                if (problem.lastSeq >= this.#nextSeq + records.length - 1)
                    return this.#completeOldest(oldest, { baseOffset: null, lastOffset: null, duplicate: true });
                error.outcome = "not-applied";
            }
            // A proxy may have repeated a pipelined request. One copy may then have been refused as too early, and the other stored
            // later.
            if (oldest.firstAttempt?.isPipelined && error.retryable && !producer_id_js_1.newIdCodes.includes(code))
                error.outcome = "unknown";
            if ((0, errors_js_1.isTooLargeAfterLoss)(error) && (await this.#isOldestMissing()))
                error.outcome = "not-applied";
        }
        if (!isBadContent(error) || records.length === 1)
            return this.#abandon(oldest, error);
        // Split the batch to find the bad record, and store the others. The halves keep their sequence numbers, and so do later
        // batches.
        const half = records.length >> 1;
        this.#inflight.splice(0, 1, { records: records.slice(0, half) }, { records: records.slice(half) });
    }
    /** Tells whether the refused oldest batch, and all records behind it, must be routed again. */
    async #isMisrouted(oldest) {
        const usedCount = partitionCountOf(oldest);
        if (usedCount === undefined)
            return false;
        // If a later batch was acknowledged, this one was stored too, in a topic that has been replaced since.
        const attempts = await Promise.all(this.#inflight.map(({ firstAttempt }) => firstAttempt?.attempt));
        if (attempts.some((attempt) => attempt && "answer" in attempt))
            return false;
        // With the same count, the records would be refused forever. If the lookup fails, the producer's own lookup decides their fate.
        return this.#context.topics.hasOtherCount(this.topic, usedCount, { deadline: this.#deadline }).catch(() => true);
    }
    /**
     * Gives all records back to the producer. A delayed copy of the refused batch would be refused too, and the batches behind it
     * cannot be stored without it.
     */
    #giveRecordsBack(refusal) {
        this.#endSequence(refusal);
        const records = this.#inflight.splice(0).flatMap((batch) => batch.records).concat(this.#waiting.splice(0));
        this.#waitingChars = this.#renumberings = 0;
        this.#context.onMisrouted(this.topic, records);
    }
    /**
     * Warns if a refusal of the oldest batch shows that the server has fewer records than it has acknowledged. A named producer needs
     * no warning, because it fails with that refusal.
     */
    #warnOfLoss(refusal) {
        if (!this.#producerId || this.#context.ids.name !== undefined)
            return;
        const kept = (0, losses_js_1.countKeptRecords)(refusal, this.#producerId.epoch, this.#inKafka);
        if (kept !== undefined && kept < this.#nextSeq)
            (0, losses_js_1.reportLoss)(this.#producerId, this.topic, this.partition, this.#nextSeq - kept);
    }
    /** Asks the server whether the producer's stored sequence still ends before the oldest batch. Returns false if it cannot tell. */
    async #isOldestMissing() {
        if (!this.#producerId)
            return false;
        const { server } = this.#context;
        const { pid, epoch } = this.#producerId;
        const url = (0, server_js_1.path)("topics", this.topic, "partitions", this.partition, "producers", pid);
        const endsBeforeOldest = (lastEpoch, lastSeq) => lastEpoch < epoch || (lastEpoch === epoch && lastSeq < this.#nextSeq);
        try {
            const state = await server.call("GET", url, { expectsField: "lastSeq", deadline: server.deadline() });
            return endsBeforeOldest(state.epoch, state.lastSeq);
        }
        catch (error) {
            if (!(error instanceof errors_js_1.OncelogError))
                return false;
            // An expired producer has no state, but may have stored the batch. The refusal then includes its last epoch and sequence.
            const { expiredAt, lastEpoch, lastSeq } = error.problem ?? {};
            if (expiredAt)
                return typeof lastEpoch === "number" && typeof lastSeq === "number" && endsBeforeOldest(lastEpoch, lastSeq);
            return this.#nextSeq === 0 && (0, errors_js_1.hasAnyCode)(error, ["unknown-producer-id", "unknown-topic"]);
        }
    }
    /** Gives up the sequence numbers of the oldest batch. The batch is sent again if a new producer id can help, and otherwise fails. */
    async #abandon(oldest, error) {
        const undecidedBatches = await this.#removeUndecidedBatches(error);
        this.#isTopicClosed = (0, errors_js_1.hasCode)(error, "topic-closed");
        this.#endSequence(error);
        const mayRenumber = !this.#failure && undecidedBatches.length === 0 && blamesSequence(error);
        if (mayRenumber && (await this.#waitToRenumber()))
            return;
        this.#renumberings = 0;
        this.#inflight.shift();
        this.#reject(oldest, error);
        for (const { batch, attempt } of undecidedBatches) {
            if (attempt && "answer" in attempt)
                this.#acknowledge(batch, attempt.answer);
            else
                this.#reject(batch, undecidedError(error));
        }
    }
    /**
     * Backs off before the oldest batch gets another producer id, and returns false if it has no time left for that. One new id may
     * not be enough: the sender can get an id that another sender has requested, and a rollback may have lost that one too.
     */
    async #waitToRenumber() {
        // The first new id is tried at once.
        const earlier = this.#renumberings++;
        if (earlier === 0)
            return true;
        const delayMs = (0, server_js_1.retryDelayMs)(earlier - 1);
        if (performance.now() + delayMs > this.#deadline)
            return false;
        await (0, server_js_1.pause)(delayMs);
        return true;
    }
    /** Makes sure that no later batch reuses the sequence numbers of one that has failed with `error`. */
    #endSequence(error) {
        const { ids } = this.#context;
        for (const batch of this.#inflight)
            batch.firstAttempt = undefined;
        if (ids.name !== undefined)
            this.#failure ??= error; // a name has only one sequence
        else if ((0, errors_js_1.hasAnyCode)(error, producer_id_js_1.collisionCodes))
            ids.noteCopy();
        else if ((0, errors_js_1.hasAnyCode)(error, [...producer_id_js_1.newIdCodes, "forbidden"]))
            this.#discardId();
        else
            this.#bumpEpoch();
    }
    /**
     * Waits for the responses to the batches behind the oldest, which has failed with `error`. If one of them may be stored, new
     * sequence numbers could store it twice. In that case, all of them count as "undecided": they are removed from `#inflight` and
     * returned, so that they are never sent again. Otherwise the result is empty.
     */
    async #removeUndecidedBatches(error) {
        const behind = await Promise.all(this.#inflight.slice(1).map(async (batch) => ({ batch, attempt: await batch.firstAttempt?.attempt })));
        // A later batch may be stored if it was acknowledged, or if the oldest may be stored. It may also be stored if its own outcome
        // is unknown and a copy of the program uses the same id, because the copy's records can have filled the gap before it.
        const mayBeStored = (attempt) => "answer" in attempt || !(0, errors_js_1.isRefusal)(error) || ((0, errors_js_1.hasAnyCode)(error, producer_id_js_1.collisionCodes) && !(0, errors_js_1.isRefusal)(attempt.error));
        if (!behind.some(({ attempt }) => attempt && mayBeStored(attempt)))
            return [];
        this.#inflight.length = 1;
        return behind;
    }
    /**
     * Restarts at sequence 0 under the next epoch, so that a request which is still in flight cannot be stored after newer records.
     * A new producer id would not be enough. The server learns of an epoch only from a batch that it stores, so a record that was
     * given up before this failure could still be stored under the old id.
     */
    #bumpEpoch() {
        if (this.#producerId && this.#producerId.epoch < maxEpoch)
            this.#producerId = { ...this.#producerId, epoch: this.#producerId.epoch + 1 };
        else
            this.#discardId();
        this.position = producer_id_js_1.initialPosition;
    }
    /** Discards a producer id that can no longer be used. The next batch starts at sequence 0 under a new one. */
    #discardId() {
        if (this.#producerId)
            this.#context.ids.discard(this.#producerId);
        this.#producerId = undefined;
    }
    /** The deadline of the newest record in flight. The oldest batch is retried until then, because later batches fail with it. */
    get #deadline() {
        return this.#inflight.at(-1)?.records.at(-1)?.deadline ?? 0;
    }
    get #nextSeq() {
        return this.position?.nextSeq ?? 0;
    }
    get #url() {
        return (0, server_js_1.path)("topics", this.topic, "partitions", this.partition, "batches");
    }
}
exports.PartitionSender = PartitionSender;
/** Returns the partition count that has routed a batch, unless none of its records has one. All records of a sender have the same. */
const partitionCountOf = ({ records }) => records.find(({ partitionCount }) => partitionCount)?.partitionCount;
/** Tells whether a batch was refused, and certainly not stored, because of its producer id, epoch or sequence numbers. */
const blamesSequence = (error) => (0, errors_js_1.isRefusal)(error) && (0, errors_js_1.hasAnyCode)(error, producer_id_js_1.newIdCodes);
/** Tells whether a batch was refused, and certainly not stored, because it is too large or has a malformed record. */
const isBadContent = (error) => (0, errors_js_1.isRefusal)(error) && (0, errors_js_1.blamesContent)(error) && !blamesSequence(error);
function topicClosedError(topic) {
    return new errors_js_1.OncelogError({ code: "topic-closed", detail: `the topic ${topic} is closed`, outcome: "not-applied", retryable: false }, 409);
}
/** Returns the error for a batch that was in flight behind one that has failed. */
function undecidedError(failure) {
    if (!(failure instanceof errors_js_1.OncelogError))
        return failure;
    const detail = `this record may or may not be stored, because it was sent behind a record that has failed: ${failure.message}`;
    return new errors_js_1.OncelogError({ code: failure.code, detail, outcome: "unknown", retryable: failure.retryable }, failure.status);
}
