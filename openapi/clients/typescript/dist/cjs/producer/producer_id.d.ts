import { type Schemas, type Server } from "../server.js";
import { SharedRequest } from "../transport/deadline.js";
/** The position of a named producer in a partition. */
export interface Place {
    /** The number of records that it has stored there, in all runs of the program. */
    nextSeq: number;
    /** The offset of the last of them, or null if there is none or it is unknown. */
    lastOffset: number | null;
}
export declare const initialPosition: Place;
/** These refusals mean that a copy of the program has used the producer id. */
export declare const collisionCodes: string[];
/** After these refusals, a producer without a name can continue under a new id. */
export declare const newIdCodes: string[];
/** The producer id and epoch of a partition's batches. */
export interface ProducerId {
    pid: number;
    epoch: number;
    /** The request that has returned the id. */
    claim: SharedRequest<Claim>;
    /**
     * The value of `ProducerIds`' counter of possible copies when that request began. If the counter has risen since, a copy of the
     * program may have this id too, so it must not be used.
     */
    copies: number;
}
type PartitionPosition = Place & {
    topic: string;
    partition: number;
    epoch: number;
};
/** The response to a claim. Only that of a named producer has `partitions`. */
type Claim = Schemas["ProducerID"] & {
    partitions?: PartitionPosition[];
};
/** Watches the clocks for signs that the program has been restored from a snapshot. */
export declare class RestoreDetector {
    #private;
    /** Tells whether there may have been a restore since the last call. */
    check(): boolean;
}
/** Provides the producer id that a client's partition senders start with. */
export declare class ProducerIds {
    #private;
    readonly name: string | undefined;
    /**
     * True once the client has discarded a `PartitionSender`, or those of a whole topic. They may have stored records since the
     * claim, so the positions that the claim has returned may be out of date.
     */
    positionsAreStale: boolean;
    /** The id and epoch that the claim of the name has returned; undefined until then. */
    namedId: Schemas["ProducerID"] | undefined;
    constructor(server: Server, name: string | undefined);
    /** Returns the id for a sender that has none. It requests one from the server if necessary. */
    current(deadline?: number): Promise<ProducerId>;
    /**
     * The `IdPool` calls this to offer an unused id, which saves a request. Returns true if the partition senders now use that id.
     * Returns false if the producer has a name, already has an id, or is requesting one.
     */
    offer(id: Schemas["ProducerID"]): boolean;
    /** Claims the name, unless that has been done, and returns its position in each partition at the time of the claim. */
    claimedPositions(): Promise<PartitionPosition[]>;
    /** Returns where the sequence of a new sender begins. */
    startPosition(topic: string, partition: number, deadline?: number): Promise<Place>;
    /**
     * Makes sure that `current` never again returns an id that a sender has discarded. If the sender got it back, its sequence
     * would restart at 0. The server would then mistake a record that equals the sender's first one for a retry, and not store it.
     */
    discard({ claim }: ProducerId): void;
    /**
     * Tells whether a new batch may be sent under an id.
     *
     * Programs that are restored from one snapshot have the same id and sequence numbers. If two of them send an equal record, the
     * server stores only the first, and responds "duplicate" to the second. That response does not prove that another program
     * exists, because a proxy that repeats a request causes it too. So after a possible restore, every sender gets a new id before
     * it sends.
     */
    isOwn(producerId: ProducerId | undefined): boolean;
    checkForRestore(): void;
    /** Notes that a copy of the program may have every id that was claimed so far. No sender may use those ids from now on. */
    noteCopy(): void;
}
export {};
