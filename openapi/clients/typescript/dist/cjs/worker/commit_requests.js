"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.CommitRequests = void 0;
exports.blamedCommit = blamedCommit;
// Makes the requests that carry a worker's commits. `Commits` (commit.ts) and `Renewals` (renewals.ts) decide what to send.
//
// A commit stores the consumer's position in a partition, and the ranges of later offsets that are `done` (ranges.ts). It names
// its lease by the "generation", a number that the server has assigned. If a seek or a newer claim has ended that lease, the
// server refuses the commit, and the lease is "fenced".
//
// A request is retried until its `deadline`: 0 allows one attempt, and Infinity any number.
const errors_js_1 = require("../errors.js");
const ranges_js_1 = require("./ranges.js");
const transaction_size_js_1 = require("./transaction_size.js");
/** Returns the index of the commit for which the server has refused a transaction. */
function blamedCommit(error) {
    const match = error instanceof errors_js_1.OncelogError && error.problem?.errors?.[0]?.pointer.match(/^\/commits\/(\d+)/);
    return match ? Number(match[1]) : undefined;
}
class CommitRequests {
    #job;
    #claims;
    constructor(job, claims) {
        this.#job = job;
        this.#claims = claims;
    }
    /** Commits one partition. */
    async sendAlone(commit, deadline, signal) {
        await this.#timed(() => {
            const { partition, nextOffset, generation, done, within, after, offer } = this.#describe(commit);
            const body = JSON.stringify({ nextOffset, done, generation, within, after, offer });
            const request = { expectsField: "nextOffset", deadline, isCommit: true, body, signal };
            return this.#job.server.call("PUT", `${this.#claims.url}/partitions/${partition}`, request);
        });
        this.#claims.noteRenewed(commit.lease);
    }
    /**
     * Commits several partitions with each request. After a refusal, it sends them again without the commit that is to blame.
     * Returns the commits that have to be sent alone. All others are stored, or their leases are lost.
     */
    async sendTogether(commits, deadline, signal) {
        const blamed = [];
        const isStillWanted = (commit) => !commit.lease.lost && this.#claims.held.has(commit.lease) && !blamed.includes(commit);
        let unsent = commits;
        let refusals = 0;
        while (unsent.length > 1) {
            const batch = unsent.slice(0, transaction_size_js_1.maxCommits);
            const refusal = await this.#sendAsTransaction(batch, deadline, signal);
            if (!refusal) {
                unsent = unsent.slice(transaction_size_js_1.maxCommits);
            }
            else if (!(await this.endFencedLeases(batch, refusal, ++refusals))) {
                const culprit = batch[blamedCommit(refusal) ?? -1];
                if (!culprit || refusal.code === "unknown-topic")
                    break; // the refusal concerns all of the commits
                blamed.push(culprit);
            }
            unsent = unsent.filter(isStillWanted);
        }
        return [...blamed, ...unsent];
    }
    /** Stores records with their commits, all or nothing. It retries until it has a final response, or `signal` is aborted. */
    async sendWithRecords(entries, signal) {
        for (const { lease, records } of entries)
            for (const record of records)
                record.home = lease.partition;
        const records = entries.flatMap((entry) => entry.records);
        const commits = entries.map((entry) => this.#describe(entry));
        const send = () => this.#timed(() => this.#job.writer.transact(records, { deadline: Infinity, commits, signal }));
        try {
            await send();
        }
        catch (error) {
            if (!(0, errors_js_1.isRefusal)(error) || error.code !== "unknown-partition")
                throw error;
            await send(); // a topic may have been created again with fewer partitions, and this attempt uses the new count
        }
    }
    /**
     * Marks the fenced leases of a refused transaction as lost. Returns false if the refusal has another cause.
     *
     * The server names only the first fenced lease, but a seek or a delayed claim can end hundreds, and each would cost another
     * refusal. So when `refusals`, the number of refusals in a row, reaches two, this asks the server about all leases.
     */
    async endFencedLeases(sent, refusal, refusals) {
        if (refusal.code === "unknown-consumer") {
            for (const { lease } of sent)
                this.#claims.noteLost(lease, refusal);
            return true;
        }
        const blamed = sent[blamedCommit(refusal) ?? -1];
        if (!blamed || refusal.code !== "consumer-fenced")
            return false;
        this.#claims.noteLost(blamed.lease, refusal);
        if (refusals === 2)
            await this.#endReplacedLeases(sent.map(({ lease }) => lease));
        return true;
    }
    /** Marks those leases as lost whose partitions have another generation on the server. */
    async #endReplacedLeases(leases) {
        const positions = await this.#claims.positions(0, this.#job.stop).catch(() => []);
        const generations = new Map(positions.map(({ partition, generation }) => [partition, generation]));
        for (const lease of leases) {
            const isReplaced = generations.has(lease.partition) && generations.get(lease.partition) !== lease.generation;
            if (isReplaced)
                this.#claims.noteLost(lease, new Error("a seek or a new claim has ended the lease"));
        }
    }
    /** Sends commits as one transaction, and retries it until the deadline. Returns the server's refusal, if any. */
    async #sendAsTransaction(commits, deadline, signal) {
        try {
            await this.#timed(() => {
                const body = JSON.stringify({ commits: commits.map((commit) => this.#describe(commit)) });
                return this.#job.server.call("POST", "/transactions", { expectsField: "appends", deadline, isCommit: true, body, signal });
            });
        }
        catch (error) {
            if (error instanceof errors_js_1.OncelogError && !error.retryable)
                return error;
            throw error;
        }
        for (const { lease } of commits)
            this.#claims.noteRenewed(lease);
        return undefined;
    }
    /** Tells the claim policy how long a write took, if it succeeds. */
    async #timed(write) {
        const began = performance.now();
        await write();
        const now = performance.now();
        this.#claims.policy.noteWrite(now, now - began);
    }
    /** Returns a commit in the API's form. The server adds its ranges to the stored ones, so it includes only those that are new. */
    #describe({ lease, nextOffset, done }) {
        const { topic, consumer, takesPositions } = this.#job;
        const { partition, generation, cursor } = lease;
        const within = cursor ? { within: cursor.text } : {};
        const after = takesPositions && lease.after !== undefined ? { after: lease.after } : {};
        const offer = this.#job.program.offered.has(lease) ? { offer: lease.offerNumber } : {}; // see offers.ts
        const ranges = (0, ranges_js_1.formatRanges)((0, ranges_js_1.changedSince)(done, lease.committed?.done));
        return { topic, consumer, partition, generation, nextOffset, ...within, ...after, ...offer, ...(ranges ? { done: ranges } : {}) };
    }
}
exports.CommitRequests = CommitRequests;
