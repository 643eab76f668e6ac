import { keepMs } from "./claim_policy.js";
import { isStale, pageOf, readPage } from "./pages.js";
/** The most claims in flight. Where writes are slow, claiming 16 partitions one after the other would take seconds. */
const maxClaims = 4;
export class Inbox {
    /** How many records to fetch at once. `Round` (round.ts) adapts it to the number that the handler gets through. */
    limit;
    #job;
    #claims;
    /** It is notified when a page has arrived, or a claim has ended. */
    #condition;
    /** The waiting page of each partition, oldest first. */
    #pages = new Map();
    /** The partitions that have caught up, each with the controller that ends its long poll. */
    #kept = new Map();
    #claimsInFlight = 0;
    /** When the last page of any partition arrived. The worker counts as idle `keepMs` later. */
    #lastPageAt = 0;
    /**
     * True from when the worker catches up with a partition until it is next busy. Only then does it make claims in parallel.
     *
     * It starts false, so a new worker claims no other partition along with its first page. Otherwise, if that page crashed the
     * process, each restart would claim the same other partitions, and they would be stuck too.
     */
    #keepsUp = false;
    constructor(job, claims, condition) {
        this.#job = job;
        this.#claims = claims;
        this.#condition = condition;
        this.limit = job.maxRecords;
    }
    get hasPages() {
        return this.#pages.size > 0;
    }
    get isClaiming() {
        return this.#claimsInFlight > 0;
    }
    /**
     * Claims partitions, and adds their pages. It then starts more claims in parallel if three things hold: this claim has brought
     * all records of its partition, the worker keeps up, and the policy allows only one partition for each claim.
     */
    async claim(waitMs) {
        this.#claimsInFlight++;
        const grants = (await this.#claims.claim(this.#claimLimit(), waitMs).catch(this.#job.fail)) ?? [];
        this.#claimsInFlight--;
        for (const { lease, claim, atEnd } of grants)
            this.#add(lease, { ...pageOf(lease, claim), atEnd });
        this.#condition.notify();
        if (!grants[0]?.atEnd || !this.#keepsUp || this.#claims.partitionsToClaim() > 1)
            return;
        const wanted = Math.min(maxClaims, this.#claims.policy.maxKept - this.#claims.held.size);
        // These claims do not wait for records. A claim's field `keep` lists the leases that it must leave alone, but cannot list
        // those that a parallel claim gets later. So a claim that waited through an outage could take over such a lease.
        while (this.#claimsInFlight < wanted)
            void this.claim(0);
    }
    /**
     * Refetches the pages that have waited for so long that their records may have been erased. Releasing their partitions would
     * also avoid those records. But a partition whose pages always arrive during a slow commit would then never be handled.
     */
    async refresh() {
        const stale = [...this.#pages].filter(([, page]) => isStale(page));
        await Promise.all(stale.map(([lease, page]) => this.#refetch(lease, page)));
    }
    /**
     * Removes and returns the first page that is not stale. On the way, it drops partitions whose leases are lost or about to
     * expire, because those may have gone to another worker.
     */
    take() {
        for (const [lease, page] of this.#pages) {
            if (isStale(page))
                continue;
            this.#pages.delete(lease);
            if (!lease.lost && !this.#claims.isOverdue(lease))
                return { lease, page: this.#job.pageLimits.shorten(lease.partition, page) };
            this.#claims.drop(lease);
        }
        return undefined;
    }
    /** Keeps a partition that has caught up, and waits for its next records. It drops the lease if the worker keeps enough already. */
    async keep(lease, from) {
        if (this.#kept.size >= this.#claims.policy.maxKept)
            return this.#claims.drop(lease);
        this.#keepsUp = true;
        if (!this.#claims.keepsIdle)
            return this.#claims.drop(lease);
        const ended = new AbortController();
        this.#kept.set(lease, ended);
        lease.onLost = () => ended.abort();
        const page = await this.#awaitPage(lease, from, ended.signal).catch(() => { }); // the next claim reports any error
        this.#kept.delete(lease);
        if (page && !page.trimmed && !ended.signal.aborted)
            this.#add(lease, page);
        else
            this.#claims.endLease(lease);
    }
    /** Lets other workers have the partitions that this one is too busy for. */
    releaseAll() {
        this.#keepsUp = false;
        this.#dropKept(() => true);
        for (const lease of this.#pages.keys())
            this.#claims.drop(lease);
        this.#pages.clear();
        this.#claims.releaseDropped();
    }
    /** Drops the idle partitions that the worker may no longer keep. */
    reviewKept() {
        this.#dropKept(() => !this.#claims.keepsIdle);
    }
    #dropKept(shouldDrop) {
        for (const [lease, ended] of this.#kept) {
            if (!shouldDrop(lease))
                continue;
            ended.abort();
            this.#claims.drop(lease);
        }
    }
    /**
     * Returns how many records a claim asks for. A failed handler call in one partition lowers `limit`. If the worker keeps no
     * partitions, all its records come through claims, and a low limit would make the other partitions wait too. So the claim then
     * asks for at least one record for each partition.
     */
    #claimLimit() {
        if (this.#claims.keepsIdle)
            return this.limit;
        return Math.max(this.limit, Math.min(this.#claims.partitionsToClaim(), this.#job.maxRecords));
    }
    #add(lease, page) {
        this.#lastPageAt = page.at;
        this.#pages.set(lease, page);
        this.#condition.notify();
    }
    /** Waits for a partition's next page. Returns undefined if the topic is closed, or the worker has become idle. */
    async #awaitPage(lease, from, signal) {
        for (;;) {
            const waitMs = Math.round(this.#lastPageAt + keepMs - performance.now());
            if (waitMs <= 0) {
                this.#dropKept(() => true); // all at once, so that one request releases them
                return undefined;
            }
            const page = await readPage(this.#job, lease, { from, limit: this.limit, waitMs, deadline: 0, signal });
            if (page.nextOffset > from)
                return page;
            if (page.closed)
                return undefined;
        }
    }
    async #refetch(lease, { from, nextOffset, records, atEnd }) {
        const limit = atEnd ? this.limit : Math.max(1, records.length);
        const page = await readPage(this.#job, lease, { from, limit, deadline: 0, signal: this.#job.stop }).catch(() => { });
        if (!page || page.trimmed) {
            this.#pages.delete(lease);
            return this.#claims.drop(lease); // the next claim reports any error
        }
        // A claim's page stops before offsets that a concurrent worker has finished out of order. A plain read would include those,
        // so the new page must not go beyond the old one, unless that reached the end of the partition.
        const end = Math.min(nextOffset, page.nextOffset);
        this.#pages.set(lease, atEnd ? page : { from, nextOffset: end, records: page.records.filter(({ offset }) => offset < end), at: page.at });
    }
}
