"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.commitRound = commitRound;
exports.commitInHalves = commitInHalves;
const errors_js_1 = require("./errors.js");
/**
 * Commits a round with one request, or in parts if the server refuses the whole. If it refuses the results of a single
 * record, that is a failed attempt where dead letters are kept. Otherwise no retry could help, and the refusal is thrown.
 */
async function commitRound(commits, round, keepsLetters) {
    const turns = round.filter(({ lease, page, results }) => !lease.lost && (results.length > 0 || page.records.length === 0));
    if (turns.length > 1 && (await commitTogether(commits, turns)))
        return;
    for (const turn of turns) {
        try {
            await commitInHalves(commits, turn, turn.results.length);
        }
        catch (error) {
            const isBadResult = turn.results[0]?.length && (0, errors_js_1.blamesContent)(error);
            if (!isBadResult || !keepsLetters)
                throw error;
            turn.failure = { error };
        }
    }
}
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
/** Returns false if the server has refused it. */
async function commitTogether(commits, turns) {
    const failure = await commit(commits, turns, Infinity).catch((error) => ((0, errors_js_1.isRefusal)(error) ? error : Promise.reject(error)));
    if ((0, errors_js_1.isRefusal)(failure))
        return false;
    // It may yet be stored, so smaller transactions could store the same results again.
    if (failure)
        for (const { lease } of turns)
            lease.lose(failure);
    return true;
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
