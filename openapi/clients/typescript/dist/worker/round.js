// The handler calls that a serial worker makes between two commits.
import { decodeCopy } from "../record.js";
import { busyMs } from "./claim_policy.js";
/** A round ends after so much time, or so many results. Then its work is committed, and other partitions get their turn. */
export const roundMs = 1_000;
const roundChars = 256 << 10;
/** How often a round checks whether its call has turned slow. A timer for each call would slow down a fast handler. */
const watchMs = 50;
export class Round {
    #of;
    #policy;
    #inbox;
    #commitEarly;
    #end = performance.now() + roundMs;
    /** The last is being handled. */
    #turns = [];
    #records = 0;
    #chars = 0;
    /** When the current call began, or the last one ended. */
    #callBoundary = 0;
    #hadSlowCall = false;
    #earlyCommit;
    constructor(of, policy, inbox, commitEarly) {
        this.#of = of;
        this.#policy = policy;
        this.#inbox = inbox;
        this.#commitEarly = commitEarly;
    }
    /** Handles the pages that `next` returns. Returns the turns that have yet to be committed. */
    async run(next) {
        const watch = setInterval(() => this.#commitIfCallIsSlow(), watchMs);
        for (let turn = next(); turn; turn = this.#isOver() || this.#hadSlowCall ? undefined : next()) {
            this.#turns.push(turn);
            await this.#handle(turn);
        }
        clearInterval(watch);
        return this.#turns;
    }
    #isOver() {
        const isFull = this.#records >= this.#of.maxRecords || this.#chars > roundChars || this.#callBoundary > this.#end;
        return this.#of.stop.aborted || (this.#records > 0 && isFull);
    }
    async #handle(turn) {
        const { handle, options, maxRecords } = this.#of;
        const { lease, page } = turn;
        const recordsAfterPage = this.#records + page.records.length;
        const hasRecords = page.records.length > 0;
        const began = performance.now();
        this.#callBoundary = began;
        for (const record of page.records) {
            if (lease.lost || turn.failure || this.#isOver())
                break;
            let outcome;
            try {
                outcome = await handle(decodeCopy(lease.partition, record, options.raw));
            }
            catch (error) {
                outcome = { error };
            }
            if (this.#earlyCommit)
                await this.#earlyCommit; // it changes the turn
            this.#endCall(turn, outcome);
        }
        if (hasRecords)
            this.#policy.notePage(this.#callBoundary, lease.partition, this.#callBoundary - began);
        // A slow handler should not fetch records that it will not get to.
        const managed = this.#records === recordsAfterPage ? this.#inbox.limit : Math.max(this.#records, 1);
        this.#inbox.limit = Math.min(maxRecords, 2 * managed);
    }
    #endCall(turn, outcome) {
        const now = performance.now();
        if (now - this.#callBoundary >= busyMs)
            this.#hadSlowCall = true;
        this.#callBoundary = now;
        if (turn.failure)
            return; // the early commit was refused for an earlier record, so this one comes again after it
        if (!Array.isArray(outcome)) {
            turn.failure = outcome;
            return;
        }
        for (const { json } of outcome)
            this.#chars += json.length;
        turn.results.push(outcome);
        this.#records++;
    }
    /** Acts on the first slow call that it sees. If it acted on all, a handler that is always slow would commit after each call. */
    #commitIfCallIsSlow() {
        const current = this.#turns.at(-1);
        if (!current || performance.now() - this.#callBoundary < busyMs)
            return;
        if (this.#hadSlowCall && this.#turns.length === 1)
            return;
        this.#hadSlowCall = true;
        const finished = this.#turns.splice(0, this.#turns.length - 1);
        this.#earlyCommit = this.#commitEarly(finished, current).catch(this.#of.fail);
    }
}
