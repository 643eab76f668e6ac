import type { Ack, Outgoing } from "./record.js";
import type { FailedAttempt, FenceHeader, Schemas, Server } from "./server.js";
export interface KeyedAppend {
    record: Outgoing;
    partition: number;
    /** As `sendableKey` returns it. */
    key: Uint8Array;
    fence: FenceHeader | undefined;
}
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
export declare const ackOf: ({ partition, baseOffset, duplicate }: Schemas["AppendResponse"]) => Ack;
