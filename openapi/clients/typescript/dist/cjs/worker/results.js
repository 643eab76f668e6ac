"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.commitRound = commitRound;
exports.commitInHalves = commitInHalves;
// Commits a serial worker's "round", which is the handler calls that it has made since its last commit (round.ts).
//
// In `transform`, the records that the handler passes to `tx.send` are its "results". One transaction stores them with the commit. If
// the server refuses that transaction, this file finds the record that is to blame.
const errors_js_1 = require("../errors.js");
const commit_js_1 = require("./commit.js");
const commit_requests_js_1 = require("./commit_requests.js");
const transaction_size_js_1 = require("./transaction_size.js");
/**
 * Commits a round with as few requests as the server's limits allow. If the server refuses the results of a single record, and
 * there is a dead-letter topic, that counts as a failed attempt. Without that topic no retry could help, so the refusal is
 * thrown.
 */
async function commitRound(job, commits, round) {
    // A page without records is committed too, because its `nextOffset` can still move the position forward.
    const batches = round.filter(({ lease, page, results }) => !lease.lost && (results.length > 0 || page.records.length === 0));
    // A commit removes records from its batch, so their numbers are saved first, for `pageLimits`.
    const before = batches.map(({ lease, page, results }) => ({ lease, page, calls: results.length, fetched: page.records.length }));
    const groups = await (0, transaction_size_js_1.splitForTransactions)(job, batches);
    await (0, commit_js_1.finishAll)(groups.map((group) => ("alone" in group ? commitBatch(job, commits, group.alone, group.counts) : commitBatches(job, commits, group.together))));
    for (const { lease, page, calls, fetched } of before) {
        if (!lease.lost)
            job.pageLimits.noteCommit(lease.partition, calls, fetched - page.records.length);
    }
}
/**
 * Commits several batches together. If the server refuses that because some leases have ended (are fenced), it tries again
 * without their batches. After any other refusal, it bisects to find the batch to blame.
 */
async function commitBatches(job, commits, all) {
    let batches = all;
    for (let refusals = 1; batches.length > 1; refusals++) {
        const refusal = await commitTogether(commits, batches);
        if (!refusal)
            return;
        if (!(await commits.endFencedLeases(batches, refusal, refusals))) {
            const half = batches.length >> 1;
            return (0, commit_js_1.finishAll)([batches.slice(0, half), batches.slice(half)].map((some) => commitBatches(job, commits, some)));
        }
        batches = batches.filter(({ lease }) => !lease.lost);
    }
    if (batches[0])
        await commitBatch(job, commits, batches[0], [batches[0].results.length]);
}
/** Commits a batch in order. `counts` has the number of records for each transaction. */
async function commitBatch(job, commits, batch, counts) {
    try {
        for (const count of counts)
            await commitInHalves(commits, batch, count);
    }
    catch (error) {
        // Everything before the refused record has been committed, so it is now the batch's first. If its results are to blame, its
        // handler call counts as failed. The later results are discarded too, because records must be committed in order.
        const isBadResult = batch.results[0]?.length && ((0, errors_js_1.blamesContent)(error) || blamesResultTopic(error)) && !namesUnknownField(error);
        if (!isBadResult || job.options.deadLetterTopic === undefined)
            throw error;
        batch.failure = { error };
        batch.results = [];
    }
}
/** Tells whether a result's topic is deleted or closed. An error that blames a commit is about the worker's own topic. */
const blamesResultTopic = (error) => (0, errors_js_1.hasAnyCode)(error, ["unknown-topic", "topic-deleting", "topic-closed"]) && (0, commit_requests_js_1.blamedCommit)(error) === undefined;
/** Tells whether the server does not know a field of a request, because it is older than this client. That is no record's fault. */
const namesUnknownField = (error) => error instanceof errors_js_1.OncelogError && (error.problem?.errors ?? []).some(({ detail }) => detail.startsWith("unknown member"));
/**
 * Commits the first `count` records of a batch, and bisects them after a refusal. If a single record is refused, it throws, and
 * that record is then the batch's first.
 */
async function commitInHalves(commits, batch, count) {
    if (batch.lease.lost)
        return;
    try {
        const failure = await commit(commits, [batch], count);
        if (failure)
            batch.lease.markLost(failure); // the next claim shows what is committed, and fences attempts that are still in flight
    }
    catch (error) {
        if (count <= 1)
            throw error;
        const half = count >> 1;
        await commitInHalves(commits, batch, half);
        await commitInHalves(commits, batch, count - half);
    }
}
/** Commits batches with one request, and returns the server's refusal, if any. */
async function commitTogether(commits, batches) {
    const failure = await commit(commits, batches, Infinity).catch((error) => ((0, errors_js_1.isRefusal)(error) ? error : Promise.reject(error)));
    if ((0, errors_js_1.isRefusal)(failure))
        return failure;
    // The outcome is unknown, so retrying with smaller transactions could store the same results twice.
    if (failure)
        for (const { lease } of batches)
            lease.markLost(failure);
    return undefined;
}
/**
 * Commits up to `count` records of each batch, and removes them from it. If the transaction fails in a way that a new claim would
 * fix, it returns the error. It throws any other error.
 */
async function commit(commits, batches, count) {
    const partitionCommits = batches.map(({ lease, page, results }) => {
        const included = results.slice(0, count);
        return { lease, nextOffset: page.records[included.length]?.offset ?? page.nextOffset, done: [], records: included.flat() };
    });
    if (partitionCommits.some(({ records }) => records.length > 0)) {
        const failure = await commits.transact(partitionCommits);
        if (failure)
            return failure;
    }
    else
        await commits.commit(partitionCommits);
    for (const batch of batches.filter(({ lease }) => !lease.lost)) {
        const committed = batch.results.splice(0, count);
        batch.page.records = batch.page.records.slice(committed.length);
        batch.failures = 0;
    }
    return undefined;
}
