import type { Schemas } from "../server.js";
/**
 * Tells whether a server may have refused a request for its fields about offers. During an upgrade or after a downgrade, a server
 * that does not know them can have the same address as one that does.
 */
export declare const mayLackOffers: (error: unknown) => boolean;
export declare class Program {
    #private;
    /** True if the server has the capability, and has not refused its fields since. */
    usesOffers: boolean;
    /** The leases of all its workers that other programs may be able to take. */
    readonly offered: Set<object>;
    get isUnproven(): boolean;
    noteRecords(): void;
    noteSuccess(): void;
    /**
     * Returns the fields that a claim needs. The server stores the id with each lease, so that the program does not take its own
     * offers. Claims therefore have it from the start, for as long as the program may have an offer.
     */
    claimFields(): Pick<Schemas["ClaimRequest"], "program"> & {
        unproven?: true;
    };
}
