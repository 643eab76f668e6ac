import type { Attempt, Schemas } from "../server.js";
import type { Job } from "./job.js";
/** How the server knows a lease. */
export interface LeaseId {
    readonly member: string;
    readonly generation: number;
}
export interface ReleaseFields {
    member: string;
    release?: number[];
}
/** Sends a claim for no partitions, once. */
type SendRelease = (fields: ReleaseFields) => Promise<Attempt<unknown>>;
export declare const generationsOf: (leases: LeaseId[]) => number[];
/** Tells whether a request has reached a server before oncelog 0.15, as it can after a downgrade or among mixed gateways. */
export declare const refusesReleaseField: (error: unknown) => boolean;
export declare class MemberNames {
    #private;
    constructor(job: Job, workerName: string, held: ReadonlySet<LeaseId>, send: SendRelease);
    /** Returns the name for a claim, and the leases that it has to release. What it cannot release is released here. */
    beginClaim(): {
        member: string;
        release: LeaseId[];
    };
    endClaim(member: string): void;
    /** Releases leases with the next claim, which saves a write. A claim in flight may wait for seconds, so then they go alone. */
    releaseLeases(leases: LeaseId[]): void;
    /** Releases a name that may have unknown leases, once its known ones have ended. */
    releaseName(member: string): void;
    /** Releases the leases under the worker's names that it does not know. Otherwise their partitions would wait until they expire. */
    releaseStrays(positions: Schemas["ConsumerPosition"][]): void;
    /** Sends the pending releases without waiting for a claim. Leases that end at the same moment share a request. */
    flush(): void;
    /** Sends the pending releases, and waits for them. Those that fail get a second attempt. */
    close(): Promise<void>;
}
export {};
