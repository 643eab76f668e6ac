// Sends the small batches of many partitions in one request, POST /appends.
//
// Combining is only another way to make a batch's first attempt. The server treats an item of that request exactly like a batch
// on the partition's own route. Partition senders therefore number, retry and split their batches without knowing how they were
// first sent.
//
// A request contains the batches that became ready in one iteration of the event loop, so no batch waits for another partition's
// response.
//
// A batch's first attempt ends with an `Attempt`, which has either the response in `answer`, or an `error`.
import { isRefusal, OncelogError } from "../errors.js";
import { blamesARecord } from "../server.js";
import { AppendsRoute } from "./combiner_route.js";
import { gather, handlePendingEvents } from "./gather.js";
/**
 * Combining starts when this many partitions have a small batch waiting or in flight. With fewer, a shared request would save
 * little, and its failure would still affect all of them.
 */
const minBusyPartitions = 8;
/** A larger batch is worth a request of its own. */
const maxBatchChars = 16 << 10;
/**
 * The size limit of a combined request. Up to this size, the upload limiter (uplink.ts) does not queue a body behind large ones.
 */
const maxBodyBytes = 64 << 10;
/** The server's limit on the batches in one request. */
const maxItems = 256;
const encoder = new TextEncoder();
const bodyOf = (items) => `{"appends":[${items.join()}]}`;
export class Combiner {
    #server;
    #route;
    /** The batches that have not been sent yet, by the URL of their partition. */
    #gathered = new Map();
    /** The number of partitions with a small batch whose first attempt has not ended. */
    #busyPartitions = 0;
    constructor(server) {
        this.#server = server;
        this.#route = new AppendsRoute(server, () => this.#busyPartitions === 0);
    }
    /**
     * Sends a batch once, alone or in a combined request. Set `mayCombine` only if the batch has never been sent, and its partition
     * has nothing else in flight.
     */
    attempt(batch, mayCombine) {
        // If the partition's previous batch is still waiting here, it is sent first. Otherwise the two would arrive out of order.
        const predecessor = this.#gathered.get(batch.url);
        this.#gathered.delete(batch.url);
        predecessor?.complete(this.#sendAlone(predecessor.batch));
        const isCandidate = mayCombine && this.#server.offersAppends && batch.request.body.length <= maxBatchChars;
        if (!isCandidate)
            return this.#sendAlone(batch);
        this.#busyPartitions++;
        const result = new Promise((complete) => this.#gathered.set(batch.url, { batch, complete }));
        if (this.#gathered.size === 1)
            void this.#gatherAndSend();
        return result.finally(() => this.#busyPartitions--);
    }
    /** Tells whether the batches that are ready now should share requests. */
    shouldCombine() {
        return this.#busyPartitions >= minBusyPartitions && this.#route.checkUsable();
    }
    async #gatherAndSend() {
        await gather(() => this.#gathered.size, maxItems);
        // In a web server, each send comes from a separate event. Without this wait, such sends would never share a request, however
        // busy the program is.
        if (this.#gathered.size < minBusyPartitions && this.shouldCombine())
            await handlePendingEvents();
        const gathered = [...this.#gathered.values()];
        this.#gathered.clear();
        if (gathered.length === 1 || !this.shouldCombine())
            return this.#sendEachAlone(gathered);
        for (const { items, body } of packRequests(gathered)) {
            if (items.length > 1)
                void this.#sendCombined(items, body);
            else
                this.#sendEachAlone(items);
        }
    }
    async #sendCombined(items, body) {
        const retryAges = items.flatMap(({ batch }) => batch.request.retryAges ?? []);
        const request = { expectsField: "appends", deadline: 0, upload: true, prefer: "partial-acks", body, retryAges };
        const result = await this.#server.attempt("POST", "/appends", request);
        const acks = "answer" in result ? result.answer.appends : undefined;
        if (acknowledgeAll(acks, items)) {
            this.#route.noteSuccess();
            for (const [index, answer] of acks.entries())
                items[index]?.complete({ answer });
            return;
        }
        // The request has failed, or its response does not match it. With "partial-acks", an error lists the batches that were stored
        // nevertheless. The others are resent alone at once, or fail with the error if their senders should back off first.
        const { error, retryAfterMs } = "error" in result ? result : { error: undefined, retryAfterMs: 0 };
        this.#route.noteFailure(error);
        for (const [index, { batch, complete }] of items.entries()) {
            const answer = findPartialAck(error, batch);
            if (answer) {
                complete({ answer });
                continue;
            }
            const outcome = provesNotApplied(error, index) ? "not-applied" : "unknown";
            complete(needsBackoff(error) ? { error: copyWithOutcome(error, outcome), retryAfterMs } : this.#resendAlone(batch, outcome));
        }
    }
    /**
     * Sends a batch again on its own, because the failure of a combined request may concern only another batch, or the route.
     * `combinedOutcome` says whether the combined request may have stored the batch.
     */
    async #resendAlone(batch, combinedOutcome) {
        const result = await this.#sendAlone(batch);
        // This refusal says nothing about the combined request, which may have stored the batch. If the outcome stayed "not-applied",
        // the sender could store the records again under new sequence numbers.
        if ("error" in result && isRefusal(result.error) && !blamesARecord(result.error))
            result.error.outcome = combinedOutcome;
        return result;
    }
    #sendEachAlone(items) {
        for (const { batch, complete } of items)
            complete(this.#sendAlone(batch));
    }
    #sendAlone({ url, request }) {
        return this.#server.attempt("POST", url, request);
    }
}
/** Divides batches into requests that keep to the limits. */
function packRequests(gathered) {
    const requests = [];
    for (const item of gathered) {
        const json = encodeItem(item.batch);
        const bytes = encoder.encode(json).length + ",".length;
        let last = requests.at(-1);
        if (!last || last.items.length === maxItems || last.bytes + bytes > maxBodyBytes) {
            last = { items: [], encoded: [], bytes: bodyOf([]).length };
            requests.push(last);
        }
        last.items.push(item);
        last.encoded.push(json);
        last.bytes += bytes;
    }
    return requests.map(({ items, encoded }) => ({ items, body: bodyOf(encoded) }));
}
/** Adds to a batch's body the fields that its own request has in the path and in headers. */
function encodeItem({ topic, partition, partitionCount, request: { body, bookmark } }) {
    return `${JSON.stringify({ topic, partition, partitionCount, bookmark }).slice(0, -1)},${body.slice(1)}`;
}
/** Checks a response against its request. A misconfigured cache or proxy can return one that belongs to another request. */
function acknowledgeAll(acks, items) {
    return Array.isArray(acks) && acks.length === items.length && items.every(({ batch }, index) => acknowledges(acks[index], batch));
}
function acknowledges(ack, { topic, partition, baseSeq, count }) {
    const isSameBatch = ack?.topic === topic && ack.partition === partition && ack.nextSeq === baseSeq + count;
    if (!isSameBatch || typeof ack.duplicate !== "boolean")
        return false;
    if (ack.baseOffset === null)
        return ack.duplicate;
    return typeof ack.baseOffset === "number" && ack.lastOffset === ack.baseOffset + count - 1;
}
/** Returns the acknowledgement of a batch that the server has stored although others in its request have failed. */
function findPartialAck(error, batch) {
    const acks = error instanceof OncelogError ? error.problem?.acks : undefined;
    return Array.isArray(acks) ? acks.find((ack) => acknowledges(ack, batch)) : undefined;
}
/** Tells whether the server or the network is in trouble, so that a request for each batch would only add to it. */
function needsBackoff(error) {
    if (!(error instanceof OncelogError) || !error.retryable)
        return false;
    return [0, 408, 429].includes(error.status) || (error.status >= 500 && error.status !== 501); // 501 refuses the route
}
/** Tells whether the error of a combined request shows that the item at an index was not stored. */
function provesNotApplied(error, index) {
    // A status alone proves nothing. Even a 413 may be the server's refusal of one item, with a body that a proxy has replaced.
    if (!(error instanceof OncelogError) || error.code === "foreign-answer")
        return false;
    const refused = error.problem?.errors;
    return error.outcome === "not-applied" || (Array.isArray(refused) && refused.some((item) => item?.pointer === `/appends/${index}`));
}
/** Copies the error of a combined request for one of its batches. Each needs its own copy, because its retries change the outcome. */
function copyWithOutcome({ code, message, retryable, status, problem }, outcome) {
    const ownProblem = problem && { ...problem, outcome };
    delete ownProblem?.errors; // they point into the combined request
    delete ownProblem?.acks;
    return new OncelogError({ code, message, outcome, retryable }, status, ownProblem);
}
