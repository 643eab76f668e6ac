"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.countFailure = countFailure;
exports.storeLetter = storeLetter;
// What a worker does when its handler throws: it reports that, and tries again later, gives the record up, or stops.
const errors_js_1 = require("./errors.js");
const letters_js_1 = require("./letters.js");
const record_js_1 = require("./record.js");
const maxDelayMs = 60_000;
/**
 * Reports a failure. Returns the delay before the next attempt, and after the last one the forms of the record's letter.
 *
 * If the handler's producer is fenced or has stopped, every healthy record would fail too and become a dead letter, so it stops
 * the workers instead. It first allows one retry, because the handler may create a new producer for each call.
 */
function countFailure(of, { partition, record, attempt, error, shed }) {
    const { deadLetterTopic, maxAttempts = 10, retryDelayMs = 1_000, onError, raw } = of.options;
    const origin = `${of.topic}/${partition}/${record.offset}`;
    if (onError)
        onError(error, (0, record_js_1.decodeCopy)(partition, record, raw), attempt);
    else
        console.warn("%s: attempt %d has failed:", origin, attempt, error);
    const delay = Math.min(retryDelayMs * 2 ** Math.min(attempt - 1, 30), Math.max(maxDelayMs, retryDelayMs));
    const delayMs = delay * (0.8 + 0.4 * Math.random());
    const givesUp = deadLetterTopic && (attempt >= maxAttempts || shed);
    if ((attempt > 1 || givesUp) && (0, errors_js_1.blamesProducer)(error)) {
        of.fail(error);
        return { delayMs };
    }
    if (!givesUp)
        return { delayMs };
    return { delayMs, letters: (0, letters_js_1.deadLetters)(deadLetterTopic, record, origin, of.consumer, error) };
}
/** Calls `store` with one form of a letter after the other, until the server does not refuse its content. */
async function storeLetter(letters, store) {
    try {
        return await store(letters.slice(0, 1));
    }
    catch (error) {
        if (!(0, errors_js_1.blamesContent)(error) || letters.length === 1)
            throw error;
        return storeLetter(letters.slice(1), store);
    }
}
