import { type Schemas } from "../server.js";
import { ClaimPolicy } from "./claim_policy.js";
import type { Job } from "./job.js";
import type { Progress } from "./ranges.js";
/** Closing a topic wakes no claim, so this is how late a worker may learn of it. */
export declare const claimWaitMs = 5000;
/** For how many milliseconds a worker that stops waits for the answer to its last commit, and then to its releases. */
export declare const lastRequestMs = 5000;
/** A partition that a member holds. */
export declare class PartitionLease {
    readonly partition: number;
    /**
     * The cursor of the furthest read. Reads and commits carry it, so that the server refuses them if those records are gone,
     * and others have their offsets. Servers before 0.8 give none, so their partitions are not kept.
     */
    cursor: {
        text: string;
        offset: number;
    } | undefined;
    readonly member: string;
    readonly generation: number;
    /** Its claim brought other leases too, which have the same member. */
    readonly sharesMember: boolean;
    /**
     * An offset finished by the last transaction that stored results or dead letters. Every commit carries it, so that the server
     * fences the lease if a rollback has lost that transaction.
     */
    after: number | undefined;
    /** The offset that was committed last, or else the first of the claim. */
    position: number;
    /** What the server has confirmed under this generation. */
    committed: Progress | undefined;
    /** When the answer to its last commit arrived, or else the claim. */
    renewedAt: number;
    /** Why another worker has the partition, or may have it. */
    lost: Error | undefined;
    onLost: () => void;
    constructor(member: string, claim: Schemas["ConsumerClaim"], sharesMember: boolean);
    markLost(error: Error): void;
}
/** A partition that a claim has brought. */
export interface LeaseGrant {
    lease: PartitionLease;
    claim: Schemas["ConsumerClaim"];
    /** The claim seems to have brought all of its records. If not, the next read or claim brings the rest. */
    atEnd: boolean;
}
export declare class Claims {
    #private;
    readonly held: Set<PartitionLease>;
    readonly url: string;
    readonly policy: ClaimPolicy;
    constructor(job: Job, name: string);
    /** Tells whether partitions that have caught up are kept. An older server leases one at a time, so there it always pays. */
    get keepsIdle(): boolean;
    /** Returns how many partitions a serial worker would claim now. */
    partitionsToClaim(): number;
    /** Tells whether a lease keeps others from being released, because the server can only release its whole member. */
    blocksOthers(lease: PartitionLease): boolean;
    /** Gives back all partitions. No claim may be under way. */
    close(): Promise<void>;
    /** Waits for partitions with records. Returns none if there is no new one in time, or the worker stops. */
    claim(limit: number, waitMs: number, freePermits?: number): Promise<LeaseGrant[]>;
    /** Stops renewing a lease, and releases its partition. If it was lost with work `uncommitted`, says so. */
    endLease(lease: PartitionLease, uncommitted?: boolean): void;
    /** Releases the partitions that were dropped, because no claim comes next. */
    releaseDropped(): void;
    /** Like `giveBack`, but if a claim comes next, that one releases the partition, which saves a write. */
    drop(lease: PartitionLease, uncommitted?: boolean): void;
    /** Tells whether two thirds of a lease have passed since its renewal. */
    isOverdue(lease: PartitionLease): boolean;
    /** Notes that a commit has succeeded. */
    noteRenewed(lease: PartitionLease): void;
    /** Ends a lease whose commit has failed. */
    noteLost(lease: PartitionLease, error: Error): void;
    /** Tells whether the consumer has a partition with records that nobody holds, as far as the server says so at once. */
    isWorkLeft(): Promise<boolean>;
    positions(deadline: number, signal: AbortSignal): Promise<Schemas["ConsumerPosition"][]>;
}
