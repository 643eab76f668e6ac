import type { Attempt, Schemas } from "../server.js";
/** The fields by which the server identifies a lease. */
export interface LeaseId {
    readonly member: string;
    readonly generation: number;
}
/** The fields of a release request. It ends all leases of `member`, and those whose generations are in `release`. */
export interface ReleaseFields {
    member: string;
    release?: number[];
}
/** Sends a claim for no partitions, without retries. */
type SendRelease = (fields: ReleaseFields) => Promise<Attempt<unknown>>;
export declare const generationsOf: (leases: LeaseId[]) => number[];
export declare class MemberNames {
    #private;
    constructor(workerName: string, held: ReadonlySet<LeaseId>, send: SendRelease);
    /** Returns the member name for a claim, and the leases that the claim should release. Other pending releases are sent separately. */
    beginClaim(): {
        member: string;
        release: LeaseId[];
    };
    endClaim(member: string): void;
    /**
     * Releases leases with the next claim, which saves a write. If a claim is already in flight, it may wait for seconds, so they
     * are released with a request of their own.
     */
    releaseLeases(leases: LeaseId[]): void;
    /** Releases a name that may have unknown leases, once its known ones have ended. */
    releaseName(member: string): void;
    /**
     * Releases stray leases, which have one of the worker's names but are unknown to it. Otherwise their partitions would wait
     * until the leases expire. `positions` is the server's list of the consumer's partitions, with the holder of each.
     */
    releaseStrays(positions: Schemas["ConsumerPosition"][]): void;
    /** Sends the pending releases without waiting for a claim. Leases that end at the same moment share a request. */
    flush(): void;
    /** Sends the pending releases, and waits for them. Those that fail get a second attempt. */
    close(): Promise<void>;
}
export {};
