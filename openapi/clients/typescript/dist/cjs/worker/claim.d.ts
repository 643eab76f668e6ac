import { type Schemas } from "../server.js";
import { ClaimPolicy } from "./claim_policy.js";
import type { Subscription } from "./job.js";
import type { Progress } from "./ranges.js";
/** Closing a topic wakes no claim, so this is how late a worker may learn of it. */
export declare const claimWaitMs = 5000;
/** For how many milliseconds a worker that stops waits for the answer to its last commit, and then to its releases. */
export declare const lastRequestMs = 5000;
/** A partition that a member holds. */
export declare class Lease {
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
    readonly isShared: boolean;
    /**
     * An offset finished by the last transaction that stored results or dead letters. Every commit carries it, so that the server
     * fences the lease if a rollback has lost that transaction.
     */
    after: number | undefined;
    /** The offset that was committed last, or else the first of the claim. */
    position: number;
    /** What the server has confirmed under this generation. */
    saved: Progress | undefined;
    /** When the answer to its last commit arrived, or else the claim. */
    renewedAt: number;
    /** Why another worker has the partition, or may have it. */
    lost: Error | undefined;
    onLost: () => void;
    constructor(member: string, claim: Schemas["ConsumerClaim"], isShared: boolean);
    lose(error: Error): void;
}
/** A partition that a claim has brought. */
export interface Claimed {
    lease: Lease;
    claim: Schemas["ConsumerClaim"];
    /** The claim seems to have brought all of its records. If not, the next read or claim brings the rest. */
    atEnd: boolean;
}
export declare class Leases {
    #private;
    readonly held: Set<Lease>;
    readonly url: string;
    readonly policy: ClaimPolicy;
    constructor(of: Subscription, name: string);
    /** Tells whether partitions that have caught up are kept. An older server leases one at a time, so there it always pays. */
    get keepsIdle(): boolean;
    /** Returns how many partitions a serial worker would claim now. */
    partitionsToClaim(): number;
    /** Tells whether a lease keeps others from being released, because the server can only release its whole member. */
    blocksOthers(lease: Lease): boolean;
    /** Gives back all partitions. No claim may be under way. */
    close(): Promise<void>;
    /** Waits for partitions with records. Returns none if there is no new one in time, or the worker stops. */
    claim(limit: number, waitMs: number, freePlaces?: number): Promise<Claimed[]>;
    /** Stops renewing a lease, and releases its partition. If it was lost with work `uncommitted`, says so. */
    giveBack(lease: Lease, uncommitted?: boolean): void;
    /** Releases the partitions that were dropped, because no claim comes next. */
    releaseDropped(): void;
    /** Like `giveBack`, but if a claim comes next, that one releases the partition, which saves a write. */
    drop(lease: Lease, uncommitted?: boolean): void;
    /** Tells whether two thirds of a lease have passed since its renewal. */
    isOverdue(lease: Lease): boolean;
    /** Notes that a commit has succeeded. */
    renewed(lease: Lease): void;
    /** Ends a lease whose commit has failed. */
    refused(lease: Lease, error: Error): void;
    /** Tells whether the consumer has a partition with records that nobody holds, as far as the server says so at once. */
    isWorkLeft(): Promise<boolean>;
    positions(deadline: number, signal: AbortSignal): Promise<Schemas["ConsumerPosition"][]>;
}
