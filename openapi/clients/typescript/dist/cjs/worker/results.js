"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.commitRound = commitRound;
exports.commitInHalves = commitInHalves;
// How a serial worker commits a round with its results, and finds the record to blame if the server refuses them.
const errors_js_1 = require("../errors.js");
const commit_js_1 = require("./commit.js");
const transaction_size_js_1 = require("./transaction_size.js");
/**
 * Commits a round with as few requests as the server's limits allow. If it refuses the results of a single record, that is
 * a failed attempt where dead letters are kept. Otherwise no retry could help, and the refusal is thrown.
 */
async function commitRound(of, commits, round) {
    const turns = round.filter(({ lease, page, results }) => !lease.lost && (results.length > 0 || page.records.length === 0));
    const before = turns.map(({ lease, page, results }) => ({ lease, page, calls: results.length, fetched: page.records.length }));
    const groups = await (0, transaction_size_js_1.splitForTransactions)(of, turns);
    await (0, commit_js_1.finishAll)(groups.map((group) => ("alone" in group ? commitTurn(of, commits, group.alone, group.counts) : commitTurns(of, commits, group.together))));
    for (const { lease, page, calls, fetched } of before) {
        if (!lease.lost)
            of.pageLimits.noteCommit(lease.partition, calls, fetched - page.records.length);
    }
}
/** Commits turns together. After a refusal, it leaves out the turn that is to blame, or else looks for it by halving. */
async function commitTurns(of, commits, all) {
    let turns = all;
    for (let refusals = 1; turns.length > 1; refusals++) {
        const refusal = await commitTogether(commits, turns);
        if (!refusal)
            return;
        if (!(await commits.endFencedLeases(turns, refusal, refusals))) {
            const half = turns.length >> 1;
            return (0, commit_js_1.finishAll)([turns.slice(0, half), turns.slice(half)].map((some) => commitTurns(of, commits, some)));
        }
        turns = turns.filter(({ lease }) => !lease.lost);
    }
    if (turns[0])
        await commitTurn(of, commits, turns[0], [turns[0].results.length]);
}
/** Commits a turn in order, with `counts` records in each transaction. */
async function commitTurn(of, commits, turn, counts) {
    try {
        for (const count of counts)
            await commitInHalves(commits, turn, count);
    }
    catch (error) {
        const isBadResult = turn.results[0]?.length && ((0, errors_js_1.blamesContent)(error) || blamesResultTopic(error));
        if (!isBadResult || of.options.deadLetterTopic === undefined)
            throw error;
        turn.failure = { error };
        turn.results = [];
    }
}
/** Tells whether a result's topic is deleted or closed. An error that blames a commit is about the worker's own topic. */
const blamesResultTopic = (error) => (0, errors_js_1.hasAnyCode)(error, ["unknown-topic", "topic-deleting", "topic-closed"]) && (0, commit_js_1.blamedCommit)(error) === undefined;
/** Commits the first `count` records of a turn. It throws the refusal of a single record, which is then the first. */
async function commitInHalves(commits, turn, count) {
    if (turn.lease.lost)
        return;
    try {
        const failure = await commit(commits, [turn], count);
        if (failure)
            turn.lease.lose(failure); // the next claim shows what is committed, and fences attempts that are still under way
    }
    catch (error) {
        if (count <= 1)
            throw error;
        const half = count >> 1;
        await commitInHalves(commits, turn, half);
        await commitInHalves(commits, turn, count - half);
    }
}
/** Returns the server's refusal, if any. */
async function commitTogether(commits, turns) {
    const failure = await commit(commits, turns, Infinity).catch((error) => ((0, errors_js_1.isRefusal)(error) ? error : Promise.reject(error)));
    if ((0, errors_js_1.isRefusal)(failure))
        return failure;
    // It may yet be stored, so smaller transactions could store the same results again.
    if (failure)
        for (const { lease } of turns)
            lease.lose(failure);
    return undefined;
}
/** Commits up to `count` records of each turn. Returns the error of a transaction that a new claim would fix. */
async function commit(commits, turns, count) {
    const parts = turns.map(({ lease, page, results }) => {
        const share = results.slice(0, count);
        return { lease, nextOffset: page.records[share.length]?.offset ?? page.nextOffset, done: [], records: share.flat() };
    });
    if (parts.some(({ records }) => records.length > 0)) {
        const failure = await commits.transact(parts);
        if (failure)
            return failure;
    }
    else
        await commits.commit(parts);
    for (const turn of turns.filter(({ lease }) => !lease.lost)) {
        const committed = turn.results.splice(0, count);
        turn.page.records = turn.page.records.slice(committed.length);
        turn.failures = 0;
    }
    return undefined;
}
