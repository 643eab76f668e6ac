// Writes that are safe to retry: `append`, `appendEach` and transactions. Each takes one request, which appends may share.
//
// The server recognises their retries by idempotency keys. With `appendEach`, it takes the keys from the values. For the other
// writes, the client makes up a random key if the program gives none. The exception is an `append` without a key to a gateway,
// which is a server that stores its records in Kafka: that uses a producer id from the `IdPool` if it can.
import { eachAckOf } from "./each_ack.js";
import { invalid, isRefusal, OncelogError, withOutcome } from "./errors.js";
import { randomName, stringify } from "./json.js";
import { checkOptions } from "./options.js";
import { encode, fromByteString, partitionOf, route } from "./record.js";
import { checkReturned } from "./returned.js";
import { path } from "./server.js";
import { ackOf, isRoutedByKey, routeByKey, SharedAppends } from "./shared_appends.js";
import { nameOf, refuseNonText } from "./slips.js";
import { mayBlameCount } from "./topics.js";
/** Calls `fill`, and returns the records that it has sent and its return value. `subject` names it in errors. */
export async function collect(fill, subject, context) {
    const records = [];
    let open = true;
    try {
        const returned = await fill({
            send(topic, value, options = {}, next) {
                if (!open)
                    throw new Error("the transaction has ended, so this record would not be stored");
                checkOptions("tx.send", options, next, context);
                records.push(encode(nameOf("topic", topic), value, options));
            },
        });
        const promises = checkReturned(returned, subject);
        if (promises)
            await promises;
        return { records, returned };
    }
    finally {
        open = false;
    }
}
/** How many partitions one transaction may append to. */
export const maxDestinations = 100;
/** With this preference, idempotency keys last as long as their records, so that an import can be repeated weeks later. */
const keepKeysAsRecords = "keys=as-records";
/** Sends each write, and retries it until it gets a final response or reaches its deadline. */
export class Writer {
    #server;
    #topics;
    #idPool;
    #fence;
    #shared;
    constructor(server, topics, idPool, fence) {
        this.#server = server;
        this.#topics = topics;
        this.#idPool = idPool;
        this.#fence = fence;
        this.#shared = new SharedAppends(server);
    }
    async append(record, idempotencyKey) {
        const deadline = this.#server.deadline();
        const key = await sendableKey(idempotencyKey);
        // The server routes only an append with an idempotency key.
        const needsCurrentCount = idempotencyKey === undefined && record.key !== undefined && record.partition === undefined;
        const renewal = needsCurrentCount && this.#topics.whenCurrent(record.topic);
        if (renewal)
            await renewal;
        const { partitions, inKafka } = await this.#topics.get(record.topic);
        const chosen = route(record, partitions, () => partitionOf(key, partitions));
        const fence = await this.#fence.header(record.topic);
        const turn = inKafka ? undefined : await this.#shared.join({ record, partition: chosen, key, fence });
        const noteRouting = (ack) => {
            if (ack.partition !== chosen && !ack.duplicate)
                this.#topics.noteRerouted(record.topic);
            return ack;
        };
        if (turn?.ack)
            return noteRouting(turn.ack);
        try {
            const url = path("topics", record.topic, "partitions", chosen, "batches");
            // Only a gateway needs the id pool, because Kafka keeps each idempotency key in memory for days. A server with its own disk
            // needs just a few bytes to remember a random key.
            const pooled = idempotencyKey === undefined && inKafka ? await this.#idPool.append(url, record.json, deadline, fence) : undefined;
            if (pooled)
                return ackOf(pooled);
            const request = {
                expectsField: "baseOffset",
                deadline,
                upload: true,
                isLimited: true,
                fence,
                body: `{"records":[${record.json}]}`,
                idempotencyKey: key,
                prefer: isRoutedByKey(record) ? routeByKey : undefined,
                mayBeStored: turn?.mayBeStored,
            };
            return noteRouting(ackOf(await this.#server.call("POST", url, request, turn?.firstAttempt)));
        }
        catch (error) {
            this.#topics.noteFailedWrite(record.topic, chosen, error);
            throw error;
        }
        finally {
            turn?.leave?.();
        }
    }
    async appendEach(topic, values, options) {
        if (typeof values === "string" || ArrayBuffer.isView(values))
            throw invalid("the values must be a list, not a string or bytes");
        const query = new URLSearchParams(keySelectors(options.idempotencyKeyFrom).map((selector) => ["idempotencyKeyFrom", selector]));
        const key = options.key ?? undefined; // a stored record without a key has null
        refuseNonText("key", key);
        if (key !== undefined)
            query.set("key", key);
        if (options.partition !== undefined)
            query.set("partition", String(options.partition));
        if (options.missingKey !== undefined)
            query.set("missingKey", options.missingKey);
        if (options.unchecked)
            query.set("unchecked", "true");
        const body = `[${[...values].map(stringify).join()}]`;
        const request = { expectsField: "duplicates", deadline: this.#server.deadline(), upload: true, isLimited: true, prefer: keepKeysAsRecords, body };
        if (options.keyFrom !== undefined)
            query.set("keyFrom", options.keyFrom.replace(/^\//, "body:/"));
        const url = `${path("topics", topic, "records")}?${query}`;
        return eachAckOf(await this.#server.call("POST", url, request));
    }
    /**
     * Stores records atomically, together with a consumer's commits.
     *
     * A record without a partition or a record key goes to the partition that its `home` selects. A worker sets `home` to the
     * partition of the input record, which keeps the results of one input partition in order. Without a `home`, the idempotency key
     * selects the partition, so that a repeat by another process is the same request.
     *
     * If the server refuses the transaction because a topic's partition count has changed, the records are routed again.
     */
    async transact(records, options) {
        if (records.length === 0)
            return [];
        return this.#transactWithKey(records, await sendableKey(options.idempotencyKey), options);
    }
    async #transactWithKey(records, key, options) {
        const { deadline, commits = [], signal } = options;
        const batches = await this.#routeToBatches(records, partitionOf(key, 2 ** 31), signal);
        // A worker's results can exceed the limit after a growth, and it then sends fewer at once. The server's refusal would fail its
        // health check.
        if (batches.length > maxDestinations) {
            const detail = `the transaction appends to ${batches.length} partitions; at most ${maxDestinations} are allowed`;
            throw new OncelogError({ code: "invalid-argument", detail, outcome: "not-applied", retryable: false }, 422);
        }
        const body = `{"appends":[${batches.map(encodeBatch).join()}],"commits":${JSON.stringify(commits)}}`;
        // A consumer's commit is fenced by its lease instead, so the replicas of a transform may share a name.
        const fence = commits.length === 0 ? await this.#fence.claim(records[0].topic) : undefined;
        const request = { expectsField: "appends", deadline, upload: true, isLimited: true, fence, body, idempotencyKey: key, signal };
        try {
            return acksOf(batches, await this.#server.call("POST", "/transactions", request));
        }
        catch (error) {
            for (const { topic, partition } of batches)
                this.#topics.noteFailedWrite(topic, partition, error);
            if (!mayBlameCount(error))
                throw error;
            try {
                if (await this.#isMisrouted(batches, signal))
                    return await this.#transactWithKey(records, key, options);
            }
            catch (laterError) {
                // The server refuses a missing partition before it looks for duplicates, so other topics may have an attempt that got no
                // response. The idempotency key keeps that from being stored twice, but the error must not claim that nothing is stored.
                throw isRefusal(error) ? laterError : withOutcome(laterError, "unknown");
            }
            throw error;
        }
    }
    /** Groups a transaction's records by topic and partition. `home` selects the partition of a record that has nothing else to select it. */
    async #routeToBatches(records, home, signal) {
        const routedTopics = new Set(records.filter(({ partition }) => partition === undefined).map(({ topic }) => topic));
        const renewals = Array.from(routedTopics, (topic) => this.#topics.whenCurrent(topic)).filter(Boolean);
        if (renewals.length > 0)
            await Promise.all(renewals);
        const topics = new Map();
        const batches = new Map();
        for (const [i, record] of records.entries()) {
            const { topic } = record;
            // The cache may change meanwhile, but one count must route all records of a topic.
            const metadata = topics.get(topic) ?? (await this.#topics.get(topic, { signal }));
            topics.set(topic, metadata);
            const partition = route(record, metadata.partitions, () => record.home ?? home);
            const destination = `${partition} ${topic}`;
            const batch = batches.get(destination) ?? { topic, partition, partitionCount: undefined, records: [], indexes: [] };
            batches.set(destination, batch);
            batch.records.push(record.json);
            batch.indexes.push(i);
            // A gateway's own count can be stale, so it checks none.
            if (record.partition === undefined && !metadata.inKafka)
                batch.partitionCount = metadata.partitions;
        }
        return [...batches.values()];
    }
    /**
     * Tells whether a topic of a refused transaction has another partition count than the one that has routed it. If none has, the
     * transaction would be refused forever.
     */
    async #isMisrouted(batches, signal) {
        const usedCounts = new Map(batches.flatMap(({ topic, partitionCount }) => (partitionCount ? [[topic, partitionCount]] : [])));
        const changes = await Promise.all(Array.from(usedCounts, ([topic, count]) => this.#topics.hasOtherCount(topic, count, { signal })));
        return changes.includes(true);
    }
}
function encodeBatch({ topic, partition, partitionCount, records }) {
    return `${JSON.stringify({ topic, partition, partitionCount }).slice(0, -1)},"records":[${records.join()}]}`;
}
/** The response has one entry for each batch. This turns those into one acknowledgement for each record, in the caller's order. */
function acksOf(batches, { appends, duplicate }) {
    const acks = [];
    for (const [b, { partition, baseOffset, uncompared }] of appends.entries()) {
        for (const [n, i] of batches[b]?.indexes.entries() ?? []) {
            acks[i] = { partition, offset: baseOffset === null ? null : baseOffset + n, duplicate, uncompared: Boolean(uncompared) };
        }
    }
    return acks;
}
const maxKeyBytes = 255;
/** Returns an idempotency key as UTF-8, or its digest if it is too long or cannot be in a header. The default is a random key. */
export async function sendableKey(key = randomName()) {
    if (typeof key !== "string")
        throw invalid(`the idempotency key must be a string, not ${key === null ? key : typeof key}`);
    if (key.length <= maxKeyBytes && /^[ -~]*$/.test(key))
        return fromByteString(key); // the usual case, and much faster
    const bytes = Uint8Array.from([...key].flatMap(utf8));
    if (bytes.length <= maxKeyBytes && !/\p{Surrogate}/u.test(key) && bytes.every((b) => b >= 0x20 && b !== 0x7f))
        return bytes;
    if (!globalThis.crypto?.subtle)
        throw invalid("this idempotency key is sent as its SHA-256, which browsers compute only on https pages");
    const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
    return new TextEncoder().encode(`sha256:${Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("")}`);
}
/** Encodes one character as UTF-8. TextEncoder would replace all lone surrogates with one character, and so merge different keys. */
function utf8(char) {
    const code = char.charCodeAt(0);
    if (code < 0x80)
        return [code];
    if (/\p{Surrogate}/u.test(char))
        return [0xe0 | (code >> 12), 0x80 | ((code >> 6) & 0x3f), 0x80 | (code & 0x3f)];
    return [...new TextEncoder().encode(char)];
}
/**
 * Converts the option `idempotencyKeyFrom` to the values of its query parameter. The prefix "each:" asks for a key for each value
 * in the request. An empty list is refused, because the values would have no keys, and the server would store every retry.
 */
function keySelectors(fields) {
    const parts = [fields].flat();
    if (parts.length === 0 || parts.some((part) => typeof part !== "string")) {
        throw invalid('idempotencyKeyFrom must be a JSON pointer such as "/id", or a list of at least one');
    }
    return parts.map((part) => `each:${part.replace(/^each:/, "")}`);
}
