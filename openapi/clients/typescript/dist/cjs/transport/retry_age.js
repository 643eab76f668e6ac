"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.RetryAge = void 0;
exports.noteSends = noteSends;
// Measures the age of a retry, for the header Oncelog-Retry-Age.
//
// Kafka accepts sequence 0 from a producer that it has forgotten. It would therefore store a producer's first batch again if that
// is retried very late, as after the machine was suspended. The header lets a gateway refuse such a retry.
const exchange_js_1 = require("./exchange.js");
/**
 * A younger retry goes without the header. A browser sends nothing if a proxy's CORS preflight does not allow the header, so there
 * it is left out for longer than ordinary retries take.
 */
const minAgeMs = () => ((0, exchange_js_1.usesBrowserFetch)() ? 300_000 : 1_000);
/** The time since a batch with `baseSeq` 0 was first sent under its producer id and epoch. */
class RetryAge {
    #firstSend;
    /** Notes that the batch is being sent, and returns its age. The monotonic clock alone would miss a suspension. */
    noteSend() {
        const now = { wall: Date.now(), steady: performance.now() };
        this.#firstSend ??= now;
        return Math.max(now.wall - this.#firstSend.wall, now.steady - this.#firstSend.steady);
    }
}
exports.RetryAge = RetryAge;
/** Notes that a request with these batches is being sent, and returns the value of its header, if it needs one. */
function noteSends(batches) {
    const oldestMs = Math.max(0, ...batches.map((age) => age.noteSend()));
    return oldestMs >= minAgeMs() ? String(Math.round(oldestMs)) : undefined;
}
