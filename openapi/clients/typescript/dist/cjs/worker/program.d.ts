import type { Schemas } from "../server.js";
export declare class Program {
    #private;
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
