import type { Ack, Outgoing } from "./record.js";
import type { FailedAttempt, FenceHeader, Schemas, Server } from "./server.js";
export interface KeyedAppend {
    record: Outgoing;
    partition: number;
    /** As `sendableKey` returns it. */
    key: Uint8Array;
    fence: FenceHeader | undefined;
}
/**
 * With this preference, the server chooses the partition again, by the same hash but with the topic's current count. Programs that
 * know different counts thus still send a key to one partition.
 */
export declare const routeByKey = "partition=by-key";
/** Tells whether the client has chosen a record's partition by a hash, and not the program. */
export declare const isRoutedByKey: (record: Outgoing) => boolean;
/** What has become of an append that has joined. Without an `ack`, its caller sends it alone, and then calls `leave`. */
export interface Turn {
    ack?: Ack;
    /** A failure of the shared request that counts as the append's first attempt. */
    firstAttempt?: FailedAttempt;
    /** The shared request may have stored the append. */
    mayBeStored?: boolean;
    leave?: () => void;
}
export declare class SharedAppends {
    #private;
    constructor(server: Server);
    /** Returns undefined if the append cannot share. */
    join(append: KeyedAppend): Promise<Turn> | undefined;
}
export declare function ackOf({ partition, baseOffset, duplicate, uncompared }: Schemas["AppendResponse"]): Ack;
