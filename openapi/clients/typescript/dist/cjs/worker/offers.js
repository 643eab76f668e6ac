"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Offers = void 0;
// Lets healthy programs take partitions from one that may be broken.
//
// An unproven program (program.ts) "offers" each lease whose records wait for a retry, and withdraws the offer before its next
// handler call. None of its calls has succeeded, so a takeover repeats nothing.
//
// Offers and withdrawals are sent as renewals with a number. An odd number offers, and the next even one withdraws. The server
// keeps the highest, so a late copy of an offer cannot reopen it. A commit without a number withdraws too, so all commits of an
// offered lease repeat its number.
const errors_js_1 = require("../errors.js");
const server_js_1 = require("../server.js");
const renewals_js_1 = require("./renewals.js");
/** An offer waits this long, so that many leases share a request, and a quick retry needs none. */
const delayMs = 100;
const isOffer = (number) => number % 2 === 1;
/** The offers of one worker. */
class Offers {
    #job;
    #claims;
    #requests;
    /** The leases whose state on the server has to change. The value is true for an offer, and false for a withdrawal. */
    #changes = new Map();
    #timer;
    /** The changes are sent one request after the other. This is the last request. */
    #sending = Promise.resolve();
    constructor(job, claims, requests) {
        this.#job = job;
        this.#claims = claims;
        this.#requests = requests;
    }
    /** Call it only after the worker has stopped. */
    close() {
        clearTimeout(this.#timer);
        return this.#sending;
    }
    /** Offers a lease soon, if the program is unproven. None of the lease's calls may be running. */
    offer(lease) {
        if (!this.#job.program.isUnproven)
            return;
        this.#changes.set(lease, true);
        this.#timer ??= setTimeout(() => {
            this.#timer = undefined;
            void this.#send();
        }, delayMs);
    }
    /**
     * Withdraws a lease's offer. Afterwards the handler may be called, unless the lease is lost or the worker has stopped. It returns
     * undefined if there is nothing to wait for.
     */
    withdraw(lease) {
        this.#changes.delete(lease);
        if (!this.#job.program.offered.has(lease))
            return undefined;
        this.#changes.set(lease, false);
        return this.#send();
    }
    #send() {
        const { stop, fail } = this.#job;
        this.#sending = this.#sending
            .then(() => this.#commit(this.#takeChanges()))
            .catch((error) => {
            if (!stop.aborted)
                fail(error);
        });
        return this.#sending;
    }
    /** Gives each change that is still needed the next number of its lease, and returns their commits. */
    #takeChanges() {
        const { program } = this.#job;
        const commits = [];
        for (const [lease, offers] of this.#changes) {
            const isNeeded = offers !== isOffer(lease.offerNumber) && (program.isUnproven || !offers);
            if (!isNeeded || !this.#isHeld(lease))
                continue;
            program.offered.add(lease);
            lease.offerNumber++;
            commits.push((0, renewals_js_1.renewalOf)(lease));
        }
        this.#changes.clear();
        return commits;
    }
    async #commit(commits) {
        const toSendAlone = await this.#requests.sendTogether(commits, Infinity, this.#job.stop);
        await Promise.all(toSendAlone.map(({ lease }) => this.#commitAlone(lease)));
        for (const { lease } of commits) {
            if (!isOffer(lease.offerNumber) && !lease.lost)
                this.#job.program.offered.delete(lease);
        }
    }
    async #commitAlone(lease) {
        const { stop } = this.#job;
        while (this.#isHeld(lease)) {
            try {
                return await this.#requests.sendAlone((0, renewals_js_1.renewalOf)(lease), Infinity, stop);
            }
            catch (error) {
                if (!(error instanceof errors_js_1.OncelogError))
                    throw error;
                if (!(0, errors_js_1.hasCode)(error, "offset-behind"))
                    return this.#claims.noteLost(lease, error);
            }
            await (0, server_js_1.pause)(delayMs, stop); // another commit has moved the position, and its response will update the lease
        }
    }
    #isHeld(lease) {
        return !lease.lost && this.#claims.held.has(lease) && !this.#job.stop.aborted;
    }
}
exports.Offers = Offers;
