// Topics, sources and pushes.
import { OncelogError } from "./errors.js";
import { startText } from "./reader.js";
import { path } from "./server.js";
/** The calls of `Client` that manage things. Settings and answers are those of the HTTP API. */
export class Admin {
    #server;
    #topics;
    constructor(server, topics) {
        this.#server = server;
        this.#topics = topics;
    }
    /** Creates a topic, or confirms that it exists. Throws "topic-exists" if it has other settings than these. */
    async createTopic(topic, settings) {
        const created = await this.#call("PUT", path("topics", topic), "partitions", settings);
        await this.#topics.forget(topic);
        return created;
    }
    /** Returns the partitions and the settings of a topic. */
    async describeTopic(topic) {
        return this.#call("GET", path("topics", topic), "partitions");
    }
    /** Returns all topics, or those whose names contain `search`, sorted by name. */
    async listTopics({ search } = {}) {
        const topics = [];
        const query = new URLSearchParams({ limit: "1000", ...(search ? { search } : {}) });
        for (;;) {
            const page = await this.#call("GET", `/topics?${query}`, "items");
            topics.push(...page.items);
            if (!page.nextPageToken)
                return topics;
            query.set("pageToken", page.nextPageToken);
        }
    }
    /** Deletes a topic with its records and consumers. */
    async deleteTopic(topic) {
        await this.#delete(path("topics", topic), "unknown-topic");
        await this.#topics.forget(topic);
    }
    /** Makes a topic accept a sender's signed webhooks at /hooks/TOPIC. It replaces all earlier settings. */
    async setSource(topic, settings) {
        return this.#call("PUT", path("topics", topic, "source"), "preset", settings);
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
        return this.#call("PUT", pushPath(topic, consumer), "target", { ...settings, from: startText(settings.from) });
    }
    /** Returns the settings of a push, its progress and its last attempts. */
    async describePush(topic, consumer) {
        return this.#call("GET", pushPath(topic, consumer), "target");
    }
    /** Makes a push start no more requests. */
    async pausePush(topic, consumer) {
        return this.#call("PATCH", pushPath(topic, consumer), "target", { paused: true });
    }
    /** Makes a push go on at once, whether it is paused or waits for a retry. */
    async resumePush(topic, consumer) {
        return this.#call("PATCH", pushPath(topic, consumer), "target", { paused: false });
    }
    /** Ends a push. The consumer keeps its positions. */
    async deletePush(topic, consumer) {
        await this.#delete(pushPath(topic, consumer), "unknown-push");
    }
    #call(method, url, member, body) {
        return this.#server.call(method, url, { member, deadline: this.#server.deadline(), body: body && JSON.stringify(body) });
    }
    async #delete(url, gone) {
        try {
            await this.#call("DELETE", url, null);
        }
        catch (error) {
            const byLostAttempt = error instanceof OncelogError && error.code === gone && error.outcome === "unknown";
            if (!byLostAttempt)
                throw error;
        }
    }
}
const pushPath = (topic, consumer) => path("topics", topic, "consumers", consumer, "push");
