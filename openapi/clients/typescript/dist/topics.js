// What a writer knows of its topics.
import { OncelogError } from "./errors.js";
import { path } from "./server.js";
/** How long, in milliseconds, a topic counts as missing. Somebody may create it with another number of partitions. */
const forecastAge = 1_000;
const defaultBatchBytes = 1 << 20;
/** Asks the server once for each topic that exists. */
export class Topics {
    #server;
    #known = new Map();
    constructor(server) {
        this.#server = server;
    }
    /** Describes a topic, or what its first append will create. Callers share one promise, which keeps them in order. */
    get(topic) {
        const known = this.#known.get(topic);
        if (known && (known.validUntil === Infinity || performance.now() < known.validUntil))
            return known.shape;
        const entry = {
            validUntil: Infinity,
            shape: this.#ask(topic, () => {
                entry.validUntil = performance.now() + forecastAge;
            }),
        };
        entry.shape.catch(() => this.#known.delete(topic));
        this.#known.set(topic, entry);
        return entry.shape;
    }
    /** Makes the next call of `get` ask again. Those that are waiting get their answer first. */
    async forget(topic) {
        await this.#known.get(topic)?.shape.catch(() => { });
        this.#known.delete(topic);
    }
    async #ask(topic, onForecast) {
        const deadline = this.#server.deadline();
        try {
            return await this.#server.call("GET", path("topics", topic), { member: "partitions", deadline });
        }
        catch (error) {
            if (!(error instanceof OncelogError && error.code === "unknown-topic"))
                throw error;
            const limits = await this.#server.call("GET", "/limits", { member: "maxBodyBytes", deadline });
            if (!limits.autoCreateTopics)
                throw error;
            onForecast();
            return { partitions: limits.autoCreateTopics, maxBatchBytes: defaultBatchBytes };
        }
    }
}
