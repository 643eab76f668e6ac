import type { Outgoing } from "./record.js";
import { type Schemas, type Server } from "./server.js";
import type { Writer } from "./transaction.js";
/** A partition that a member holds. */
export interface Lease {
    member: string;
    partition: number;
    generation: number;
    /** Those that are not committed, as the server sent them. */
    records: Schemas["StoredRecord"][];
    /** The position after them. */
    end: number;
    /** Why another worker has the partition, or may have it. */
    lost?: Error;
    /** At the first record. */
    failures: number;
    retryAt: number;
}
/** What the workers of one call of `work` or `transform` share. */
export interface Subscription {
    server: Server;
    writer: Writer;
    topic: string;
    consumer: string;
    claim: {
        from: string;
        ttlMs: number;
        values?: "both";
        untilClosed?: true;
    };
    stop: AbortSignal;
    onTrimmed: (partition: number, records: number) => void;
    onLeaseLost: (partition: number, error: Error) => void;
}
/**
 * The partitions of one worker. A claim gives back all that its member holds. So a partition that waits for a retry
 * keeps its member name, and the worker claims the next one under another.
 */
export declare class Leases {
    #private;
    readonly held: Set<Lease>;
    /** The topic is closed, and the consumer has committed all of it. */
    finished: boolean;
    constructor(of: Subscription, name: string);
    close(): Promise<void>;
    /** Waits for a partition with records. Returns nothing if there is none in time, or the worker has stopped. */
    claim(limit: number, waitMs: number): Promise<Lease | undefined>;
    /** Commits the first records of a lease, together with their results. If it is fenced, sets `lease.lost`. */
    commit(lease: Lease, done: number, results: Outgoing[]): Promise<void>;
    /** Forgets the record that waits for a retry if it has been erased: no handler or dead letter may get it. */
    skipErased(lease: Lease): Promise<void>;
    /** Stops renewing a lease. If it was lost before all was committed, says so: that may happen again and again. */
    drop(lease: Lease): void;
}
