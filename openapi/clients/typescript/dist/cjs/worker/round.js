"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Round = exports.roundMs = void 0;
// Runs one "round" of a serial worker, which is the handler calls that it makes between two commits. The worker's main loop
// (serial.ts) creates a `Round` each time, and commits the batches that it returns.
//
// A batch is a page of records from one partition, together with its "results": the records that the handler of `transform`
// passes to `tx.send`.
const record_js_1 = require("../record.js");
const claim_policy_js_1 = require("./claim_policy.js");
/**
 * A round ends after this time, or when the JSON text of its results is longer than `roundChars`. Its work is then committed, and
 * other partitions are served.
 */
exports.roundMs = 1_000;
const roundChars = 256 << 10;
/** How often a round checks whether its call has turned slow. A timer for each call would slow down a fast handler. */
const watchMs = 50;
class Round {
    #job;
    #policy;
    #inbox;
    #commitEarly;
    #end = performance.now() + exports.roundMs;
    /** The batches of this round. The last one is being handled. */
    #batches = [];
    /** The number of records that the round has handled successfully. */
    #records = 0;
    /** The total length of their results, as JSON text. */
    #chars = 0;
    /** When the current call began, or the last one ended. */
    #callBoundary = 0;
    #hadSlowCall = false;
    #earlyCommit;
    constructor(job, policy, inbox, commitEarly) {
        this.#job = job;
        this.#policy = policy;
        this.#inbox = inbox;
        this.#commitEarly = commitEarly;
    }
    /** Handles the batches that `next` returns, until the round ends. Returns those that have yet to be committed. */
    async run(next) {
        const watch = setInterval(() => this.#commitIfCallIsSlow(), watchMs);
        for (let batch = next(); batch; batch = this.#isOver() || this.#hadSlowCall ? undefined : next()) {
            this.#batches.push(batch);
            await this.#handle(batch);
        }
        clearInterval(watch);
        return this.#batches;
    }
    #isOver() {
        const isFull = this.#records >= this.#job.maxRecords || this.#chars > roundChars || this.#callBoundary > this.#end;
        return this.#job.stop.aborted || (this.#records > 0 && isFull);
    }
    async #handle(batch) {
        const { handle, options, maxRecords } = this.#job;
        const { lease, page } = batch;
        const recordsAfterPage = this.#records + page.records.length;
        const hasRecords = page.records.length > 0;
        const began = performance.now();
        this.#callBoundary = began;
        for (const record of page.records) {
            if (lease.lost || batch.failure || this.#isOver())
                break;
            let result;
            try {
                result = await handle((0, record_js_1.decodeCopy)(lease.partition, record, options.raw));
            }
            catch (error) {
                result = { error };
            }
            if (this.#earlyCommit)
                await this.#earlyCommit; // that commit changes the batch
            this.#endCall(batch, result);
        }
        if (hasRecords)
            this.#policy.notePage(this.#callBoundary, lease.partition, this.#callBoundary - began);
        // Adapt the size of the next page, so that a slow handler does not fetch records that it will not get to. If this page was
        // finished, the limit doubles. Otherwise it becomes twice the number of records that the round has handled.
        const managed = this.#records === recordsAfterPage ? this.#inbox.limit : Math.max(this.#records, 1);
        this.#inbox.limit = Math.min(maxRecords, 2 * managed);
    }
    #endCall(batch, result) {
        const now = performance.now();
        if (now - this.#callBoundary >= claim_policy_js_1.busyMs)
            this.#hadSlowCall = true;
        this.#callBoundary = now;
        if (batch.failure)
            return; // the early commit was refused for an earlier record, so this one is handled again after it
        if (!Array.isArray(result)) {
            batch.failure = result;
            return;
        }
        for (const { json } of result)
            this.#chars += json.length;
        batch.results.push(result);
        this.#job.program.noteSuccess();
        this.#records++;
    }
    /**
     * Commits the finished calls early if the current call is slow. Within one batch, it does so only for the first slow call, or a
     * handler that is always slow would commit after each call.
     */
    #commitIfCallIsSlow() {
        const current = this.#batches.at(-1);
        if (!current || performance.now() - this.#callBoundary < claim_policy_js_1.busyMs)
            return;
        if (this.#hadSlowCall && this.#batches.length === 1)
            return;
        this.#hadSlowCall = true;
        const finished = this.#batches.splice(0, this.#batches.length - 1);
        this.#earlyCommit = this.#commitEarly(finished, current).catch(this.#job.fail);
    }
}
exports.Round = Round;
