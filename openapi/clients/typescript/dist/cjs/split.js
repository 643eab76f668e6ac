"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.maxCommits = void 0;
exports.splitForTransactions = splitForTransactions;
// Divides a worker's results among transactions beforehand. The server would refuse one that exceeds its limits, and a
// refused transaction fails its health check.
const record_js_1 = require("./record.js");
/** The server's limits for one transaction. A destination is a partition that gets records. */
const maxDestinations = 100;
exports.maxCommits = 1_000;
/** No source is in two groups, so the groups can be committed in parallel. */
async function splitForTransactions(of, sources) {
    const records = [];
    for (const { results } of sources)
        for (const sent of results)
            for (const record of sent)
                records.push(record);
    const partitionCounts = records.length > maxDestinations ? await countPartitions(of, records) : new Map();
    const possibleDestinations = [...partitionCounts.values()].reduce((sum, count) => sum + count, 0);
    if (possibleDestinations <= maxDestinations && sources.length <= exports.maxCommits)
        return [{ together: sources }];
    const groups = [];
    const small = new Map();
    for (const source of sources) {
        const destinationOf = (record) => `${record.topic}/${(0, record_js_1.route)(record, partitionCounts.get(record.topic) ?? 1, () => source.lease.partition)}`;
        const destinations = source.results.map((sent) => sent.map(destinationOf));
        const counts = countsThatFit(destinations, Infinity);
        if (counts.length > 1)
            groups.push({ alone: source, counts });
        else
            small.set(source, destinations.flat());
    }
    const rest = [...small.keys()];
    for (const count of countsThatFit([...small.values()], exports.maxCommits))
        groups.push({ together: rest.splice(0, count) });
    return groups;
}
/** Returns the number of partitions of the records' topics. If a lookup fails, it assumes the worst; the transaction reports the error. */
async function countPartitions({ topics, stop }, records) {
    const counts = new Map();
    for (const { topic } of records) {
        if (counts.has(topic))
            continue;
        const shape = await topics.get(topic, stop).catch(() => { });
        counts.set(topic, shape?.partitions ?? 2 ** 31);
    }
    return counts;
}
/** Takes the destinations of each item, and returns how many consecutive items go into each transaction. */
function countsThatFit(items, maxItems) {
    const counts = [];
    let used = new Set();
    let count = 0;
    for (const destinations of items) {
        for (const destination of destinations)
            used.add(destination);
        if (count > 0 && (used.size > maxDestinations || count === maxItems)) {
            counts.push(count);
            used = new Set(destinations);
            count = 0;
        }
        count++;
    }
    return count > 0 ? [...counts, count] : counts;
}
