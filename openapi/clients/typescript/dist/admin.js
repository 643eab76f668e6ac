// The client's methods that manage topics, sources, pushes and dead letters.
//
// - A "source" makes a topic accept incoming webhooks.
// - A "push" makes the server post a consumer's records to a URL.
// - A "dead letter" is a copy of a record that a consumer has given up on. It is "open" until it is successfully resent or
//   retried, or is dismissed or deleted.
import { invalid, OncelogError } from "./errors.js";
import { checkOptions } from "./options.js";
import { recordsPath, startText } from "./reader.js";
import { path } from "./server.js";
import { checkFilter, stringifySettings } from "./settings.js";
import { nameOf, refuseNonText } from "./slips.js";
import { sendableKey } from "./transaction.js";
/** The longest timeout that a push can have. `resend` waits for the push's request, so its response may take this long. */
const maxPushTimeoutMs = 300_000;
/** The administrative methods of `Client`. Their settings and responses are those of the HTTP API. */
export class Admin {
    #server;
    #topics;
    #producer;
    constructor(server, topics, producer) {
        this.#server = server;
        this.#topics = topics;
        this.#producer = producer;
    }
    /** Creates a topic, or confirms that it exists. Throws "topic-exists" if it has other settings than these. */
    async createTopic(topic, settings) {
        const created = await this.#call("PUT", path("topics", topic), "partitions", settings);
        await this.#topics.forget(String(topic));
        return created;
    }
    /** Returns the partitions and the settings of a topic. */
    async describeTopic(topic) {
        return this.#call("GET", path("topics", topic), "partitions");
    }
    /** Returns all topics, or those whose names contain `search`, sorted by name. */
    async listTopics(options = {}) {
        checkOptions("listTopics", options);
        const { search } = options;
        return (await this.#allPages("/topics", search ? { search } : {})).items;
    }
    /**
     * Waits for the records that were sent to a topic, and then closes it permanently. Its workers, and the readers that follow it,
     * return after its last record.
     *
     * If one of those records has failed, it throws that error and leaves the topic open, so that readers do not mistake it for
     * complete. A second call closes the topic anyway. It waits only for the records of `send`, so await appends and transactions first.
     */
    async closeTopic(topic) {
        const name = nameOf("topic", topic);
        const errors = await this.#producer.flushTopic(name);
        if (errors.length > 0)
            throw errors[0];
        await this.#producer.checkInputStored(name);
        return this.#producer.endTopic(name, () => this.#call("POST", path("topics", name, "close"), "partitions"));
    }
    /** Deletes a topic with its records and consumers. */
    async deleteTopic(topic) {
        const name = nameOf("topic", topic);
        await this.#producer.flushTopic(name);
        await this.#producer.endTopic(name, () => this.#delete(path("topics", name), "unknown-topic"));
    }
    /**
     * Returns a `ticket` with which a browser can follow a topic, or one partition, without a token. It lasts for an
     * hour, or for `ttlMs`, up to a week. The topic need not exist yet.
     */
    async createTicket(topic, options = {}) {
        checkOptions("createTicket", options);
        const { partition, ttlMs } = options;
        return this.#call("POST", "/tickets", "ticket", { path: recordsPath(topic, partition), ttlMs });
    }
    /** Like `createTicket`, but for a Durable Stream. `stream` is what follows /v1/stream/ in the stream's URL. */
    async createDurableTicket(stream, options = {}) {
        checkOptions("createDurableTicket", options);
        // A ticket is valid for only one spelling of a path, so this escapes only the characters that a browser would escape.
        const escaped = stream.replace(/^\/v1\/stream\//, "").replace(/[^\w.~/%!$&'()*+,;=:@[\]-]+/g, encodeURIComponent);
        return this.#call("POST", "/tickets", "ticket", { path: `/v1/stream/${escaped}`, ttlMs: options.ttlMs });
    }
    /**
     * Erases up to 10,000 records permanently. `erased` counts those that were readable until now. If `cursor` is the `Next-Cursor`
     * of a read of the partition, the call fails if the topic was replaced or restored since that read.
     */
    async erase(topic, partition, offsets, options = {}) {
        checkOptions("erase", options);
        const { cursor } = options;
        return this.#call("POST", path("topics", topic, "partitions", partition, "erase"), "erased", { offsets: [...offsets], cursor });
    }
    /** Makes a topic accept a sender's signed webhooks at /hooks/TOPIC. It replaces all earlier settings. */
    async setSource(topic, settings) {
        return this.#call("PUT", path("topics", topic, "source"), "preset", settings);
    }
    /** Changes some settings of a topic's source, and keeps the others. */
    async updateSource(topic, changes) {
        return this.#call("PATCH", path("topics", topic, "source"), "preset", changes);
    }
    /** Returns the settings of a topic's source, and its last refusals. */
    async describeSource(topic) {
        return this.#call("GET", path("topics", topic, "source"), "preset");
    }
    /** Makes a topic refuse webhooks. Its records and the ids of its events are kept. */
    async deleteSource(topic) {
        await this.#delete(path("topics", topic, "source"), "unknown-source");
    }
    /** Tells where the webhook with an event id is stored. Throws "unknown-key" if it has not arrived. */
    async findEvent(topic, eventId) {
        return this.#call("GET", path("topics", topic, "source", "keys", eventId), "partition");
    }
    /** Makes the server post a consumer's records to a URL. It replaces all earlier settings, but keeps a pause. */
    async setPush(topic, consumer, settings) {
        checkFilter(settings.filter, { isChange: false });
        return this.#call("PUT", pushPath(topic, consumer), "target", { ...settings, from: startText(settings.from) });
    }
    /** Changes some settings of a push, and keeps the others. */
    async updatePush(topic, consumer, changes) {
        checkFilter(changes?.filter, { isChange: true });
        return this.#call("PATCH", pushPath(topic, consumer), "target", changes);
    }
    /** Returns the settings of a push, its progress and its last attempts. */
    async describePush(topic, consumer) {
        return this.#call("GET", pushPath(topic, consumer), "target");
    }
    /** Pauses a push, so that it starts no more requests. */
    async pausePush(topic, consumer) {
        return this.#call("PATCH", pushPath(topic, consumer), "target", { paused: true });
    }
    /** Makes a push continue at once, whether it is paused or waits for a retry. */
    async resumePush(topic, consumer) {
        return this.#call("PATCH", pushPath(topic, consumer), "target", { paused: false });
    }
    /** Ends a push. The consumer keeps its positions. */
    async deletePush(topic, consumer) {
        await this.#delete(pushPath(topic, consumer), "unknown-push");
    }
    /** Says whether a consumer's workers run only now and then. If so, the status page does not report that its records wait. */
    async setScheduled(topic, consumer, scheduled) {
        return this.#call("PATCH", path("topics", topic, "consumers", consumer), "partitions", { scheduled });
    }
    /**
     * Returns a consumer's open dead letters in `items`, or only those with the record key `key`. `topic` is the topic that the
     * consumer reads, not its dead-letter topic.
     */
    async listDeadLetters(topic, consumer, options = {}) {
        checkOptions("listDeadLetters", options);
        const { key } = options;
        refuseNonText("key", key);
        return this.#allPages(deadLettersPath(topic, consumer), key === undefined ? {} : { key });
    }
    /** Makes a push post a record once more, under its original id. If `result` is "accepted", its dead letter is closed. */
    async resend(topic, consumer, { partition, offset }) {
        return this.#call("POST", `${pushPath(topic, consumer)}/resend`, "result", { partition, offset }, maxPushTimeoutMs);
    }
    /** Closes the dead letter of a record. */
    async dismissDeadLetter(topic, consumer, { partition, offset }) {
        return this.#call("POST", `${deadLettersPath(topic, consumer)}/dismiss`, "dismissed", { partition, offset });
    }
    /** Closes all open dead letters of a consumer, or all with a record key. They stay in the dead-letter topic. */
    async dismissAllDeadLetters(topic, consumer, only) {
        // A key that is missing by mistake must not dismiss all dead letters.
        if (only !== undefined && !only?.key)
            throw invalid("the record key of the letters to dismiss must not be empty");
        checkOptions("dismissAllDeadLetters", only);
        return this.#call("POST", `${deadLettersPath(topic, consumer)}/dismiss`, "dismissed", only ? { key: only.key } : { all: true });
    }
    /** Tells what each consumer has done with a record. */
    async story(topic, record) {
        const query = new URLSearchParams();
        for (const name of ["eventId", "idempotencyKey", "owner", "partition", "offset"]) {
            const value = record[name];
            if (value !== undefined)
                query.set(name, String(value));
        }
        const key = query.get("idempotencyKey");
        if (key !== null)
            query.set("idempotencyKey", new TextDecoder("utf-8", { ignoreBOM: true }).decode(await sendableKey(key)));
        return this.#call("GET", `${path("topics", topic, "story")}?${query}`, "consumers");
    }
    /** Returns the last page of a list, with the items of all pages. */
    async #allPages(url, filter = {}) {
        const items = [];
        const query = new URLSearchParams({ limit: "1000", ...filter });
        for (;;) {
            const page = await this.#call("GET", `${url}?${query}`, "items");
            items.push(...page.items);
            if (!page.nextPageToken)
                return { ...page, items };
            query.set("pageToken", page.nextPageToken);
        }
    }
    /** Sends a request with retries. `waitMs` is how much longer than usual the server may take to respond. */
    #call(method, url, expectsField, body, waitMs = 0) {
        return this.#server.call(method, url, { expectsField, deadline: this.#server.deadline(), body: body && stringifySettings(body), waitMs });
    }
    /**
     * Sends a DELETE. The error `notFoundCode` counts as a success if an earlier attempt, whose response was lost, may have caused
     * it.
     */
    async #delete(url, notFoundCode) {
        try {
            await this.#call("DELETE", url, null);
        }
        catch (error) {
            const wasDeletedByEarlierAttempt = error instanceof OncelogError && error.code === notFoundCode && error.outcome === "unknown";
            if (!wasDeletedByEarlierAttempt)
                throw error;
        }
    }
}
const pushPath = (topic, consumer) => path("topics", topic, "consumers", consumer, "push");
const deadLettersPath = (topic, consumer) => path("topics", topic, "consumers", consumer, "dead-letters");
