"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Commits = void 0;
exports.finishAll = finishAll;
// Commits a worker's progress, and decides what a failed commit means for its lease. commit_requests.ts makes the requests, and
// explains the terms. Each commit is a write to the disk or the bucket, so one request covers all partitions that have progress.
//
// A commit can fail in two ways. After a "recoverable" failure, such as a fenced lease or an unknown outcome, the worker gives up
// the lease. Its next claim shows what is committed, and fences any attempt that is still in flight. Any other failure is thrown.
const errors_js_1 = require("../errors.js");
const abort_js_1 = require("../runtime/abort.js");
const claim_js_1 = require("./claim.js");
const commit_requests_js_1 = require("./commit_requests.js");
const offers_js_1 = require("./offers.js");
const ranges_js_1 = require("./ranges.js");
const renewals_js_1 = require("./renewals.js");
/** Like Promise.all, but it throws only after all have ended, so that no lease is released during its commit. */
async function finishAll(commits) {
    for (const result of await Promise.allSettled(commits))
        if (result.status === "rejected")
            throw result.reason;
}
class Commits {
    offers;
    #job;
    #claims;
    #requests;
    #renewals;
    constructor(job, claims) {
        this.#job = job;
        this.#claims = claims;
        this.#requests = new commit_requests_js_1.CommitRequests(job, claims);
        this.#renewals = new renewals_js_1.Renewals(claims, this.#requests, job.claim.ttlMs);
        this.offers = new offers_js_1.Offers(job, claims, this.#requests);
    }
    /** Ends the offers and the renewals. */
    async close() {
        await this.offers.close();
        await this.#renewals.close();
    }
    /**
     * Commits progress, and renews the worker's other leases in the same request if they will soon need that. Afterwards, each
     * lease has either its new progress in `committed`, or is `lost`.
     */
    async commit(commits) {
        if (commits.length === 0)
            return;
        const unsent = await this.#catchRecoverable(async (signal) => {
            await this.#awaitWrites(signal);
            return this.#requests.sendTogether(this.#withRenewals(commits), Infinity, signal);
        });
        if (unsent instanceof Error) {
            for (const { lease } of commits)
                this.#claims.noteLost(lease, unsent);
            return;
        }
        const toSendAlone = commits.filter((commit) => unsent.includes(commit));
        for (const commit of commits)
            if (!toSendAlone.includes(commit) && !commit.lease.lost)
                noteCommitted(commit);
        await finishAll(toSendAlone.map((commit) => this.#commitAlone(commit)));
    }
    /** Stores records with their commits, all or nothing. It returns undefined on success, or the error of a recoverable failure. */
    async transact(entries) {
        const failure = await this.#catchRecoverable(async (signal) => {
            await this.#awaitWrites(signal);
            await this.#requests.sendWithRecords(entries, signal);
        });
        if (failure instanceof Error)
            return this.#settleOutcome(failure, entries);
        for (const { lease, nextOffset, done, records } of entries) {
            // Later commits carry this offset, so that the server fences the lease if a rollback loses this transaction.
            if (records.length > 0)
                lease.after = done.at(-1)?.[1] ?? nextOffset - 1;
            lease.position = nextOffset;
            this.#claims.noteRenewed(lease);
        }
        return undefined;
    }
    /** See `CommitRequests.endFencedLeases`. */
    endFencedLeases(sent, refusal, refusals) {
        return this.#requests.endFencedLeases(sent, refusal, refusals);
    }
    /**
     * Asks the server whether an offset is committed as done. If the lease has ended, or the server's position is unknown, this
     * marks the lease as lost and returns false.
     */
    async isDone(lease, offset) {
        const positions = await this.#catchRecoverable((signal) => this.#claims.positions(Infinity, signal));
        if (positions instanceof Error) {
            this.#claims.noteLost(lease, positions);
            return false;
        }
        const position = positions.find(({ partition }) => partition === lease.partition);
        if (!position || !continuesLease(position, lease)) {
            this.#claims.noteLost(lease, new Error("another claim, a seek or a rollback has ended the lease"));
            return false;
        }
        const isDone = hasFinished(position, offset);
        if (isDone)
            lease.after = offset;
        return isDone;
    }
    /** Waits for the writes that the handler may have left in flight. Throws if `signal` is aborted first. */
    async #awaitWrites(signal) {
        const { pendingWrites } = this.#job;
        if (!pendingWrites.needsWait)
            return;
        await new Promise((resolve, reject) => {
            (0, abort_js_1.onAbort)(signal, () => reject((0, abort_js_1.reasonOf)(signal)));
            pendingWrites.wait().then(resolve);
        });
    }
    #withRenewals(commits) {
        const leases = new Set(commits.map(({ lease }) => lease));
        return [...commits, ...this.#renewals.dueSoon().filter(({ lease }) => !leases.has(lease))];
    }
    /** Commits one partition with a request of its own. If the server refuses its ranges, it commits only the position. */
    async #commitAlone(commit) {
        const { lease } = commit;
        if (lease.lost)
            return;
        let failure;
        try {
            failure = await this.#catchRecoverable((signal) => this.#requests.sendAlone(commit, Infinity, signal));
        }
        catch (error) {
            if (commit.done.length > 0 && (0, errors_js_1.blamesContent)(error))
                return this.#commitAlone({ ...commit, done: [] });
            if (!(0, errors_js_1.hasAnyCode)(error, ["unknown-topic", "unknown-partition"]))
                throw error;
            failure = error;
        }
        if (failure instanceof Error)
            this.#claims.noteLost(lease, failure);
        else
            noteCommitted(commit);
    }
    /** Corrects the `outcome` of a transaction's recoverable failure. Throws the failure if it turns out to be an ordinary refusal. */
    async #settleOutcome(failure, entries) {
        // The server has refused a retry as too large, but an earlier attempt got no response. If the consumer's position shows that
        // nothing is stored, the caller can send less or give up on the record.
        if ((0, errors_js_1.isTooLargeAfterLoss)(failure) && (await this.#isUncommitted(entries)))
            throw Object.assign(failure, { outcome: "not-applied" });
        // A gateway remembers only a consumer's last transactions, and refuses a retry of an older one with this code. A proxy may
        // have sent such a retry without our knowledge, so the transaction may be stored.
        if (failure instanceof errors_js_1.OncelogError && failure.code === "offset-behind")
            failure.outcome = "unknown";
        return failure;
    }
    /** Asks the server whether a transaction is certainly not stored. A transaction is atomic, so one of its offsets shows that. */
    async #isUncommitted(entries) {
        const { lease, nextOffset, done } = entries.find(({ records }) => records.length > 0);
        const isDone = await this.isDone(lease, done[0]?.[0] ?? nextOffset - 1);
        return !isDone && !lease.lost;
    }
    /**
     * Runs a step of a commit, and returns its result or the error of a recoverable failure. The step's signal is aborted
     * `lastRequestMs` after the worker has stopped, which counts as such a failure.
     */
    async #catchRecoverable(step) {
        const overdue = new AbortController();
        let timer;
        const unlisten = (0, abort_js_1.onAbort)(this.#job.stop, () => {
            timer = setTimeout(() => (0, abort_js_1.abort)(overdue, new Error("the last commit, or a write before it, got no answer")), claim_js_1.lastRequestMs);
        });
        try {
            return await step(overdue.signal);
        }
        catch (error) {
            if (!overdue.signal.aborted && !isRecoverable(error))
                throw error;
            return error;
        }
        finally {
            unlisten();
            clearTimeout(timer);
        }
    }
}
exports.Commits = Commits;
function noteCommitted({ lease, nextOffset, done }) {
    lease.position = nextOffset;
    lease.committed = { nextOffset, done };
}
function hasFinished({ nextOffset, done }, offset) {
    return offset < nextOffset || (0, ranges_js_1.covers)((0, ranges_js_1.parseRanges)(done), offset);
}
/** Tells whether the server still has a lease, and has not lost the lease's last transaction in a rollback. */
function continuesLease(position, { generation, after }) {
    return position.generation === generation && (after === undefined || hasFinished(position, after));
}
function isRecoverable(error) {
    if (!(error instanceof errors_js_1.OncelogError))
        return false;
    if ((0, errors_js_1.isTooLargeAfterLoss)(error))
        return true;
    const isRefused = !error.retryable && (error.outcome === "not-applied" || error.code === "foreign-answer");
    return !isRefused || (0, errors_js_1.hasAnyCode)(error, ["consumer-fenced", "unknown-consumer", "offset-behind"]);
}
