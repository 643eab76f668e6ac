"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.maxCommits = void 0;
exports.splitForTransactions = splitForTransactions;
// Divides a worker's results among transactions before they are sent. The server would refuse a transaction that exceeds its
// limits, and a refused transaction fails the server's health check.
//
// A "result" is a record that the handler of `transform` has passed to `tx.send`. It is stored in one transaction with the commit
// of the record that caused it. results.ts sends the transactions.
const record_js_1 = require("../record.js");
const transaction_js_1 = require("../transaction.js");
/** The server's limit on the commits of one transaction. */
exports.maxCommits = 1_000;
/** The size limit for a transaction's results. It leaves space for the commits within nginx's default limit of 1 MiB. */
const maxBytes = 800 << 10;
/** The limits that are assumed for a topic whose lookup has failed. The transaction then reports the error. */
const assumedLimits = { partitions: 2 ** 31, maxBatchBytes: maxBytes };
/** Divides sources into groups that keep to the limits. No source is in two groups, so the groups can be committed in parallel. */
async function splitForTransactions(job, sources) {
    const records = [];
    for (const { results } of sources)
        for (const sent of results)
            for (const record of sent)
                records.push(record);
    const limits = await lookUpLimits(job, records);
    if (sources.length <= exports.maxCommits && fitsHoweverRouted(records, [...limits.values()]))
        return [{ together: sources }];
    const groups = [];
    const small = new Map();
    for (const source of sources) {
        const sized = source.results.map((sent) => sent.map((record) => measure(record, limits, source.lease.partition)));
        const counts = countsThatFit(sized, Infinity);
        if (counts.length > 1)
            groups.push({ alone: source, counts });
        else
            small.set(source, sized.flat());
    }
    const rest = [...small.keys()];
    for (const count of countsThatFit([...small.values()], exports.maxCommits))
        groups.push({ together: rest.splice(0, count) });
    return groups;
}
async function lookUpLimits({ topics, stop }, records) {
    const limits = new Map();
    for (const { topic } of records) {
        if (!limits.has(topic))
            limits.set(topic, await topics.get(topic, { signal: stop }).catch(() => assumedLimits));
    }
    return limits;
}
/**
 * Tells whether records fit into one transaction, whichever partitions they go to. That saves measuring each record in the usual
 * case of small results for few partitions.
 */
function fitsHoweverRouted(records, limits) {
    const partitions = limits.reduce((sum, topic) => sum + topic.partitions, 0);
    const bytesAtMost = 3 * records.reduce((sum, { json }) => sum + json.length, 0); // UTF-8 needs up to 3 bytes for each character
    const isSmall = bytesAtMost <= maxBytes && limits.every(({ maxBatchBytes }) => bytesAtMost <= maxBatchBytes);
    return isSmall && Math.min(partitions, records.length) <= transaction_js_1.maxDestinations;
}
function measure(record, limits, sourcePartition) {
    const { partitions, maxBatchBytes } = limits.get(record.topic) ?? assumedLimits;
    const isAscii = !/[\u0080-\uffff]/.test(record.json);
    const bytes = isAscii ? record.json.length : new TextEncoder().encode(record.json).length;
    return { destination: `${record.topic}/${(0, record_js_1.route)(record, partitions, () => sourcePartition)}`, bytes, maxBatchBytes };
}
/**
 * Divides a list of items among transactions, in order, and returns the number of items in each. An item is the results of one
 * record or of one source. It is never split, so one that exceeds the limits gets a transaction of its own.
 */
function countsThatFit(items, maxItems) {
    const counts = [];
    let size = new TransactionSize();
    let count = 0;
    for (const results of items) {
        const fits = size.add(results) && count < maxItems;
        if (count > 0 && !fits) {
            counts.push(count);
            size = new TransactionSize();
            size.add(results);
            count = 0;
        }
        count++;
    }
    return count > 0 ? [...counts, count] : counts;
}
class TransactionSize {
    #bytesByDestination = new Map();
    #bytes = 0;
    /** Counts results, and returns false if they exceed a limit. */
    add(results) {
        let batchesFit = true;
        for (const { destination, bytes, maxBatchBytes } of results) {
            const batchBytes = (this.#bytesByDestination.get(destination) ?? 0) + bytes;
            this.#bytesByDestination.set(destination, batchBytes);
            this.#bytes += bytes;
            batchesFit &&= batchBytes <= maxBatchBytes;
        }
        return batchesFit && this.#bytes <= maxBytes && this.#bytesByDestination.size <= transaction_js_1.maxDestinations;
    }
}
