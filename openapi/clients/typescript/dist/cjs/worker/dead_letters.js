"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkDeadLetterTopic = checkDeadLetterTopic;
exports.deadLetterVariants = deadLetterVariants;
exports.reasonOf = reasonOf;
// Builds dead letters. A dead letter is a copy of a record on which the handler has failed too often. The worker stores it in the
// dead-letter topic, and moves on. failures.ts decides when that happens.
const errors_js_1 = require("../errors.js");
const record_js_1 = require("../record.js");
const server_js_1 = require("../server.js");
/**
 * Throws if the topic is missing, and warns if the worker could not write to it. The first dead letter may come months
 * after the start, and its refusal ends the worker.
 */
async function checkDeadLetterTopic(server, topic, signal) {
    const warn = (cause) => console.warn(`this worker will stop at its first dead letter, because it cannot write to the topic ${topic}: ${cause}`);
    const { closedAt } = await server.call("GET", (0, server_js_1.path)("topics", topic), { expectsField: "partitions", deadline: Infinity, signal });
    if (closedAt)
        warn("the topic is closed");
    try {
        // Looking up an idempotency key needs the same rights as an append, and stores nothing.
        await server.call("GET", (0, server_js_1.path)("topics", topic, "keys", "oncelog-probe"), { expectsField: "partition", deadline: 0, signal });
    }
    catch (error) {
        if ((0, errors_js_1.hasCode)(error, "forbidden"))
            warn(error.message);
    }
}
/**
 * Returns three variants of a record's dead letter, to be tried in order. Their headers say where the record is from, and why it
 * has failed.
 *
 * The first variant has the record's key, value and headers. A record near the size limit leaves no space for the added headers,
 * and would block its partition forever. So the second variant has only those headers and the record key, and the third is as short
 * as possible.
 */
function deadLetterVariants(topic, record, origin, consumer, error) {
    const { keyBase64, value, valueText, valueBase64, contentType } = record;
    const key = keyBase64 === undefined ? record.key : (0, record_js_1.fromBase64)(keyBase64);
    const added = { "oncelog-origin": origin, "oncelog-error": reasonOf(error, 1000), "oncelog-consumer": consumer };
    const kept = record.headers.filter(({ name }) => !Object.hasOwn(added, name)).map(({ name, value }) => [name, value]);
    const short = { ...added, "oncelog-omitted": "true" };
    return [
        (0, record_js_1.encode)(topic, valueText ?? (valueBase64 === undefined ? null : (0, record_js_1.fromBase64)(valueBase64)), {
            key,
            headers: [...kept, ...Object.entries(added)],
            contentType: contentType ?? (value === undefined || value === null ? undefined : record_js_1.jsonType),
        }),
        (0, record_js_1.encode)(topic, new Uint8Array(), { key, headers: short }),
        (0, record_js_1.encode)(topic, new Uint8Array(), { headers: { ...short, "oncelog-error": reasonOf(error, 100) } }),
    ];
}
/**
 * Returns an error as a short text. Lone surrogates, which the cut can leave behind and UTF-8 cannot encode, become question
 * marks.
 */
function reasonOf(error, maxLength) {
    try {
        return String(error).slice(0, maxLength).replace(/\p{Surrogate}/gu, "?");
    }
    catch {
        return typeof error; // anything can be thrown, even an object that cannot be a string
    }
}
