// Tracks whether the handler of one call of `work` or `transform` has ever succeeded. The server calls such a call a "program".
//
// A program is "unproven" from its first records until its first successful handler call. It may be broken, for example by a wrong
// password, so it offers its leases to other programs (offers.ts), and takes none of theirs.
import { OncelogError } from "../errors.js";
/**
 * Tells whether a server may have refused a request for its fields about offers. During an upgrade or after a downgrade, a server
 * that does not know them can have the same address as one that does.
 */
export const mayLackOffers = (error) => error instanceof OncelogError && error.status === 400;
export class Program {
    /** True if the server has the capability, and has not refused its fields since. */
    usesOffers = false;
    /** The leases of all its workers that other programs may be able to take. */
    offered = new Set();
    #id = 1 + Math.floor(Math.random() * 2 ** 48);
    #hasHadRecords = false;
    #hasSucceeded = false;
    get isUnproven() {
        return this.usesOffers && this.#hasHadRecords && !this.#hasSucceeded;
    }
    noteRecords() {
        this.#hasHadRecords = true;
    }
    noteSuccess() {
        this.#hasSucceeded = true;
    }
    /**
     * Returns the fields that a claim needs. The server stores the id with each lease, so that the program does not take its own
     * offers. Claims therefore have it from the start, for as long as the program may have an offer.
     */
    claimFields() {
        const mayHaveOffers = this.usesOffers && (!this.#hasSucceeded || this.offered.size > 0);
        if (!mayHaveOffers)
            return {};
        return this.isUnproven ? { program: this.#id, unproven: true } : { program: this.#id };
    }
}
