"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.countKeptRecords = countKeptRecords;
exports.reportLoss = reportLoss;
/**
 * The producer ids for which a loss has been reported. Each partition sender has its own `ProducerId` object, so an id is
 * represented by the request that has returned it, which they all share.
 */
const reportedClaims = new WeakSet();
/**
 * Returns how many of a producer's records in `epoch` the partition still has, according to the error with which the server has
 * refused a batch. Returns undefined if the error does not tell. `inKafka` is true if the server stores its records in Kafka.
 */
function countKeptRecords({ code, problem }, epoch, inKafka) {
    switch (code) {
        case "unknown-producer-id":
            return 0;
        case "out-of-order-sequence":
            // Kafka also expects 0 after it has forgotten an idle producer, whose records it still has.
            return inKafka && problem?.expectedSeq === 0 ? undefined : problem?.expectedSeq;
        case "producer-expired":
            return problem?.lastEpoch === epoch && typeof problem.lastSeq === "number" ? problem.lastSeq + 1 : undefined;
        default:
            return undefined;
    }
}
/** Warns once for each producer id, however many partitions are affected. */
function reportLoss({ claim }, topic, partition, records) {
    if (reportedClaims.has(claim))
        return;
    reportedClaims.add(claim);
    console.warn(`${topic}, partition ${partition}: the server has lost acknowledged records (at least ${records}), or the topic was created again; ` +
        "they are not sent again, and other partitions may be affected too");
}
