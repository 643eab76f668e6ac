// Sends a worker's commits, and renews its leases. Each commit is a write to the disk or the bucket, so one request covers all
// partitions that have progress or need a renewal.
//
// A commit stores the consumer's position in a partition, and the ranges of later offsets that are `done` (ranges.ts). It names
// its lease by the "generation", a number that the server has assigned. If a seek or a newer claim has ended that lease, the
// server refuses the commit, and the lease is "fenced".
//
// A request is retried until its `deadline`: 0 allows one attempt, and Infinity any number. The request option `member`
// names a JSON field that a valid response must have.
import { blamesContent, hasAnyCode, hasCode, isTooLargeAfterLoss, OncelogError } from "../errors.js";
import { abort, onAbort } from "../runtime/abort.js";
import { pause } from "../server.js";
import { lastRequestMs } from "./claim.js";
import { Condition } from "./condition.js";
import { changedSince, covers, formatRanges, parseRanges } from "./ranges.js";
import { maxCommits } from "./transaction_size.js";
/** Returns a commit that only renews a lease, by repeating its position. */
const renewal = (lease) => ({ lease, nextOffset: lease.position, done: [] });
const hasFinished = ({ nextOffset, done }, offset) => offset < nextOffset || covers(parseRanges(done), offset);
/** Returns the index of the commit for which the server has refused a transaction. */
export function blamedCommit(error) {
    const match = error instanceof OncelogError && error.problem?.errors?.[0]?.pointer.match(/^\/commits\/(\d+)/);
    return match ? Number(match[1]) : undefined;
}
/** Like Promise.all, but it throws only after all have ended, so that no lease is released during its commit. */
export async function finishAll(commits) {
    for (const result of await Promise.allSettled(commits))
        if (result.status === "rejected")
            throw result.reason;
}
export class Commits {
    #job;
    #claims;
    #closed = new AbortController();
    #renewals;
    constructor(job, claims) {
        this.#job = job;
        this.#claims = claims;
        this.#renewals = this.#renewLoop();
    }
    /** Ends the renewals. */
    async close() {
        this.#closed.abort();
        await this.#renewals;
    }
    /**
     * Commits progress, and renews the worker's other leases in the same request if they will soon need that. Afterwards, each
     * lease has either its new progress in `committed`, or is `lost`.
     */
    async commit(commits) {
        if (commits.length === 0)
            return;
        const renewedAlong = this.#olderThan(1 / 6).filter((lease) => !commits.some((commit) => commit.lease === lease));
        const all = [...commits, ...renewedAlong.map(renewal)];
        const remaining = all.length > 1 ? await this.#runWithStopTimeout((signal) => this.#sendTogether(all, Infinity, signal)) : all;
        if (remaining instanceof Error) {
            for (const { lease } of commits)
                this.#claims.noteLost(lease, remaining);
            return;
        }
        for (const commit of commits)
            if (!remaining.includes(commit) && !commit.lease.lost)
                confirm(commit);
        await finishAll(commits.filter((commit) => remaining.includes(commit)).map((commit) => this.#commitAlone(commit)));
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
        if (refusals !== 2)
            return true;
        const positions = await this.#claims.positions(0, this.#job.stop).catch(() => []);
        const generations = new Map(positions.map(({ partition, generation }) => [partition, generation]));
        for (const { lease } of sent) {
            const isReplaced = generations.has(lease.partition) && generations.get(lease.partition) !== lease.generation;
            if (isReplaced)
                this.#claims.noteLost(lease, new Error("a seek or a new claim has ended the lease"));
        }
        return true;
    }
    /**
     * Stores records with their commits, all or nothing. It returns undefined on success. If a new claim would fix the failure, it
     * returns the error, and otherwise it throws the error.
     */
    async transact(entries) {
        for (const { lease, records } of entries)
            for (const record of records)
                record.home = lease.partition;
        const [records, commits] = [entries.flatMap((entry) => entry.records), entries.map((entry) => this.#describe(entry))];
        const send = () => this.#runWithStopTimeout((signal) => this.#timed(() => this.#job.writer.transact(records, { deadline: Infinity, commits, signal })));
        const response = await send().catch((error) => {
            // A topic may have been created again with fewer partitions. The second attempt uses the new count.
            if (error instanceof OncelogError && error.code === "unknown-partition" && error.outcome === "not-applied")
                return send();
            throw error;
        });
        // The server has refused a retry as too large, but an earlier attempt got no response. If the consumer's position shows that
        // nothing is stored, this is an ordinary refusal, and the caller can send less or give up on the record.
        if (isTooLargeAfterLoss(response) && (await this.#isUncommitted(entries)))
            throw Object.assign(response, { outcome: "not-applied" });
        // A gateway remembers only a consumer's last transactions, and refuses a retry of an older one with this code. A proxy may
        // have sent such a retry without our knowledge, so the transaction may be stored.
        if (response instanceof OncelogError && response.code === "offset-behind")
            response.outcome = "unknown";
        if (response instanceof Error)
            return response;
        for (const { lease, nextOffset, done, records } of entries) {
            // Later commits carry this offset, so that the server fences the lease if a rollback loses this transaction.
            if (records.length > 0)
                lease.after = done.at(-1)?.[1] ?? nextOffset - 1;
            lease.position = nextOffset;
            this.#claims.noteRenewed(lease);
        }
        return undefined;
    }
    /**
     * Asks the server whether an offset is committed as done. If the lease has ended, or the server's position is unknown, this
     * marks the lease as lost and returns false.
     */
    async isDone(lease, offset) {
        const response = await this.#runWithStopTimeout((signal) => this.#claims.positions(Infinity, signal));
        const found = Array.isArray(response) ? response.find(({ partition }) => partition === lease.partition) : undefined;
        if (found?.generation === lease.generation && (lease.after === undefined || hasFinished(found, lease.after))) {
            const isDone = hasFinished(found, offset);
            if (isDone)
                lease.after = offset;
            return isDone;
        }
        this.#claims.noteLost(lease, response instanceof Error ? response : new Error("another claim, a seek or a rollback has ended the lease"));
        return false;
    }
    /** Asks the server whether a transaction is certainly not stored. A transaction is atomic, so one of its offsets shows that. */
    async #isUncommitted(entries) {
        const { lease, nextOffset, done } = entries.find(({ records }) => records.length > 0);
        return !(await this.isDone(lease, done[0]?.[0] ?? nextOffset - 1)) && !lease.lost;
    }
    /** Commits one partition with a request of its own. If the server refuses its ranges, it commits only the position. */
    async #commitAlone(commit) {
        const { lease } = commit;
        if (lease.lost)
            return;
        let failure;
        try {
            failure = await this.#runWithStopTimeout((signal) => this.#put(commit, Infinity, signal));
        }
        catch (error) {
            if (commit.done.length > 0 && blamesContent(error))
                return this.#commitAlone({ ...commit, done: [] });
            if (!hasAnyCode(error, ["unknown-topic", "unknown-partition"]))
                throw error;
            failure = error;
        }
        if (!(failure instanceof Error))
            return confirm(commit);
        // Give up the lease. The next claim shows what is committed, and fences any attempt of this commit that is still in flight.
        this.#claims.noteLost(lease, failure);
    }
    /**
     * Renews each lease after a third of its duration. A renewal's response may never come, so the loop waits for it no longer than
     * another third, and then sends a new renewal.
     */
    async #renewLoop() {
        const { ttlMs } = this.#job.claim;
        const closed = this.#closed.signal;
        const condition = new Condition();
        while (!closed.aborted) {
            if (this.#olderThan(1 / 3).length > 0) {
                let hasResponse = false;
                this.#renewAll(closed).then(() => {
                    hasResponse = true;
                    condition.notify();
                });
                await condition.waitUntil(() => hasResponse, ttlMs / 3);
            }
            await pause(Math.min(ttlMs / 12, 1_000), closed);
        }
    }
    async #renewAll(signal) {
        const remaining = await this.#sendTogether(this.#olderThan(1 / 6).map(renewal), 0, signal).catch(() => []); // after a failure, the loop tries again
        await Promise.all(remaining.map(({ lease }) => this.#renew(lease, signal)));
    }
    async #renew(lease, signal) {
        try {
            await this.#put(renewal(lease), 0, signal);
        }
        catch (error) {
            // "offset-behind" only means that a commit with progress has overtaken this renewal.
            if (error instanceof OncelogError && !error.retryable && !hasCode(error, "offset-behind"))
                this.#claims.noteLost(lease, error);
        }
    }
    /** Returns the leases whose last renewal is longer ago than a fraction of the lease duration. */
    #olderThan(fraction) {
        return [...this.#claims.held].filter((lease) => !lease.lost && performance.now() - lease.renewedAt > fraction * this.#job.claim.ttlMs);
    }
    /**
     * Commits several partitions with each request. After a refusal, it sends them again without the commit that is to blame.
     * Returns the commits that have to be sent alone. All others are stored, or their leases are lost.
     */
    async #sendTogether(commits, deadline, signal) {
        const alone = [];
        let unsent = commits;
        let refusals = 0;
        while (unsent.length > 1) {
            const batch = unsent.slice(0, maxCommits);
            const refusal = await this.#post(batch, deadline, signal);
            if (!refusal)
                unsent = unsent.slice(maxCommits);
            else if (!(await this.endFencedLeases(batch, refusal, ++refusals))) {
                const blamed = batch[blamedCommit(refusal) ?? -1];
                if (!blamed || refusal.code === "unknown-topic")
                    break;
                alone.push(blamed);
            }
            unsent = unsent.filter((commit) => !commit.lease.lost && this.#claims.held.has(commit.lease) && !alone.includes(commit));
        }
        return [...alone, ...unsent];
    }
    /** Sends commits as one transaction, and retries it until the deadline. Returns the server's refusal, if any. */
    async #post(commits, deadline, signal) {
        const body = JSON.stringify({ commits: commits.map((commit) => this.#describe(commit)) });
        try {
            await this.#timed(() => this.#job.server.call("POST", "/transactions", { member: "appends", deadline, body, signal }));
        }
        catch (error) {
            if (error instanceof OncelogError && !error.retryable)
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
        const response = await write();
        const now = performance.now();
        this.#claims.policy.noteWrite(now, now - began);
        return response;
    }
    async #put(commit, deadline, signal) {
        const { partition, nextOffset, generation, done, within, after } = this.#describe(commit);
        const request = { member: "nextOffset", deadline, body: JSON.stringify({ nextOffset, done, generation, within, after }), signal };
        await this.#timed(() => this.#job.server.call("PUT", `${this.#claims.url}/partitions/${partition}`, request));
        this.#claims.noteRenewed(commit.lease);
    }
    /** Returns a commit in the API's form. The server adds its ranges to the stored ones, so it includes only those that are new. */
    #describe({ lease, nextOffset, done }) {
        const { topic, consumer, commitsWithin, takesPositions } = this.#job;
        const { partition, generation, cursor } = lease;
        const within = commitsWithin && cursor ? { within: cursor.text } : {};
        const after = takesPositions && lease.after !== undefined ? { after: lease.after } : {};
        const ranges = formatRanges(changedSince(done, lease.committed?.done));
        return { topic, consumer, partition, generation, nextOffset, ...within, ...after, ...(ranges ? { done: ranges } : {}) };
    }
    /**
     * Runs a request, which may continue for `lastRequestMs` after the worker has stopped. If the request times out then, or fails
     * in a way that a new claim would fix, this returns the error. It throws any other error.
     */
    async #runWithStopTimeout(request) {
        const overdue = new AbortController();
        let timer;
        const unlisten = onAbort(this.#job.stop, () => {
            timer = setTimeout(() => abort(overdue, new Error("the last commit got no answer")), lastRequestMs);
        });
        try {
            return await request(overdue.signal);
        }
        catch (error) {
            if (!overdue.signal.aborted && !isFixedByNewClaim(error))
                throw error;
            return error;
        }
        finally {
            unlisten();
            clearTimeout(timer);
        }
    }
}
/** Records in the lease that the server has stored this commit. */
function confirm({ lease, nextOffset, done }) {
    lease.position = nextOffset;
    lease.committed = { nextOffset, done };
}
/** Tells whether a commit has failed in a way that a new claim fixes. */
function isFixedByNewClaim(error) {
    if (!(error instanceof OncelogError))
        return false;
    if (isTooLargeAfterLoss(error))
        return true;
    const refused = !error.retryable && (error.outcome === "not-applied" || error.code === "foreign-answer");
    return !refused || hasAnyCode(error, ["consumer-fenced", "unknown-consumer", "offset-behind"]);
}
