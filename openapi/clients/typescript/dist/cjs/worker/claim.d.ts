import { type Schemas } from "../server.js";
import { ClaimPolicy } from "./claim_policy.js";
import type { Job } from "./job.js";
import type { Progress } from "./ranges.js";
/** How long a claim waits for records. Closing a topic wakes no claim, so a worker may learn of that this much later. */
export declare const claimWaitMs = 5000;
/** How long a stopping worker waits for the response to its last commit, and then again for the responses to its releases. */
export declare const lastRequestMs = 5000;
/** The lease under which a worker holds one partition. */
export declare class PartitionLease {
    readonly partition: number;
    /**
     * The cursor of the furthest read. Reads and commits carry it, so that the server refuses them if those records are gone and
     * other records now have their offsets.
     */
    cursor: {
        text: string;
        offset: number;
    } | undefined;
    readonly member: string;
    readonly generation: number;
    /** True if the same claim has brought other leases too. They all have the same member name. */
    readonly sharesMember: boolean;
    /**
     * An offset finished by the last transaction that stored results or dead letters. Every commit carries it, so that the server
     * fences the lease if a rollback has lost that transaction.
     */
    after: number | undefined;
    /** The last committed offset. Before the first commit, it is the claim's first offset. */
    position: number;
    /** The progress that the server has confirmed under this generation. */
    committed: Progress | undefined;
    /** When the response to the last commit arrived. Before the first commit, it is when the claim's response arrived. */
    renewedAt: number;
    /** The number of the last offer or withdrawal that was sent; see offers.ts. */
    offerNumber: number;
    /** Set once another worker has the partition, or may have it. The error says why. */
    lost: Error | undefined;
    onLost: () => void;
    constructor(member: string, claim: Schemas["ConsumerClaim"], sharesMember: boolean);
    markLost(error: Error): void;
}
/** One of the partitions in the response to a claim. */
export interface LeaseGrant {
    lease: PartitionLease;
    claim: Schemas["ConsumerClaim"];
    /** True if the claim seems to have brought all of the partition's records. If not, the next read or claim brings the rest. */
    atEnd: boolean;
}
/** The claims and leases of one worker. */
export declare class Claims {
    #private;
    /** The leases that the worker renews. */
    readonly held: Set<PartitionLease>;
    readonly url: string;
    readonly policy: ClaimPolicy;
    constructor(job: Job, name: string);
    /** Tells whether the worker keeps partitions that have caught up. */
    get keepsIdle(): boolean;
    /** Returns how many partitions a serial worker would claim now. */
    partitionsToClaim(): number;
    /** Releases all partitions. No claim may be in flight. */
    close(): Promise<void>;
    /**
     * Claims partitions that have records, and waits up to `waitMs` for some. Returns none after that time, or if the worker stops.
     * `limit` is the most records to fetch, and `freePermits` is how many handler calls the worker could start now.
     */
    claim(limit: number, waitMs: number, freePermits?: number): Promise<LeaseGrant[]>;
    /** Stops renewing a lease, and releases its partition now. If it was lost with `uncommitted` work, this calls `onLeaseLost`. */
    endLease(lease: PartitionLease, uncommitted?: boolean): void;
    /** Releases the dropped partitions now. Call it if no claim comes next. */
    releaseDropped(): void;
    /** Like `endLease`, but leaves the release to the next claim, which saves a write. */
    drop(lease: PartitionLease, uncommitted?: boolean): void;
    /** Tells whether two thirds of a lease have passed since its renewal. */
    isOverdue(lease: PartitionLease): boolean;
    /** Notes that a commit has succeeded, which renews its lease. */
    noteRenewed(lease: PartitionLease): void;
    /** Marks a lease as lost, because its commit has failed. */
    noteLost(lease: PartitionLease, error: Error): void;
    /** Tells whether the consumer has a partition with records that a worker could claim. It asks only once, and returns false on failure. */
    isWorkLeft(): Promise<boolean>;
    positions(deadline: number, signal: AbortSignal): Promise<Schemas["ConsumerPosition"][]>;
}
