export class Program {
    /** The leases of all its workers that other programs may be able to take. */
    offered = new Set();
    #id = 1 + Math.floor(Math.random() * 2 ** 48);
    #hasHadRecords = false;
    #hasSucceeded = false;
    get isUnproven() {
        return this.#hasHadRecords && !this.#hasSucceeded;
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
        const mayHaveOffers = !this.#hasSucceeded || this.offered.size > 0;
        if (!mayHaveOffers)
            return {};
        return this.isUnproven ? { program: this.#id, unproven: true } : { program: this.#id };
    }
}
