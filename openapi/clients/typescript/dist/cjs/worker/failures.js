"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.countFailure = countFailure;
exports.logStoredDeadLetter = logStoredDeadLetter;
exports.storeFirstAcceptedVariant = storeFirstAcceptedVariant;
// What a worker does when its handler throws: it reports the failure, and then retries later, stores a dead letter, or stops.
const errors_js_1 = require("../errors.js");
const record_js_1 = require("../record.js");
const dead_letters_js_1 = require("./dead_letters.js");
const maxDelayMs = 60_000;
const originOf = ({ topic }, partition, { offset }) => `${topic}/${partition}/${offset}`;
/**
 * Reports a failure, and returns the delay before the next attempt. After the last attempt, it also returns the variants of the
 * record's dead letter: a full copy, and smaller ones in case the server refuses that.
 *
 * Two kinds of error stop the workers instead:
 *
 * - The handler appends with a producer that is fenced or has stopped. Every healthy record would then fail too, and become a
 *   dead letter. One retry is allowed first, because the handler may create a new producer for each call.
 * - The handler has made a `HandlerMistake`, such as returning a generator. This stops the workers at once.
 */
function countFailure(job, failure) {
    const { partition, record, attempt, error, givesUpEarly } = failure;
    const { deadLetterTopic, maxAttempts = 10, onError, raw } = job.options;
    const { retryDelayMs } = job;
    if (error instanceof errors_js_1.HandlerMistake) {
        job.fail(error);
        return { delayMs: retryDelayMs };
    }
    const origin = originOf(job, partition, record);
    if (onError)
        onError(error, (0, record_js_1.decodeCopy)(partition, record, raw), attempt);
    else
        console.warn("%s: attempt %d has failed:", origin, attempt, error);
    const delay = Math.min(retryDelayMs * 2 ** Math.min(attempt - 1, 30), Math.max(maxDelayMs, retryDelayMs));
    const delayMs = delay * (0.8 + 0.4 * Math.random());
    const givesUp = deadLetterTopic && (attempt >= maxAttempts || givesUpEarly);
    if ((attempt > 1 || givesUp) && (0, errors_js_1.blamesProducer)(error)) {
        job.fail(error);
        return { delayMs };
    }
    if (!givesUp)
        return { delayMs };
    return { delayMs, variants: (0, dead_letters_js_1.deadLetterVariants)(deadLetterTopic, record, origin, job.consumer, error) };
}
/** Logs that a record has become a dead letter. That does not go to `onError`, whose calls stand for failed attempts. */
function logStoredDeadLetter(job, { partition, record, attempt, error }) {
    const [origin, reason] = [originOf(job, partition, record), (0, dead_letters_js_1.reasonOf)(error, 1000)];
    console.warn(`${origin}: the record has become a dead letter in the topic ${job.options.deadLetterTopic} after attempt ${attempt}: ${reason}`);
}
/**
 * Calls `store` with the first variant of a dead letter. If the server refuses that as malformed or too large, it tries the next.
 */
async function storeFirstAcceptedVariant(variants, store) {
    try {
        return await store(variants.slice(0, 1));
    }
    catch (error) {
        if (!(0, errors_js_1.blamesContent)(error) || variants.length === 1)
            throw error;
        return storeFirstAcceptedVariant(variants.slice(1), store);
    }
}
