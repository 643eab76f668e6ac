import { type Schemas, type Server } from "../server.js";
import { SharedRequest } from "../transport/deadline.js";
/** The position of a named producer in a partition. */
export interface Place {
    /** The number of records that it has stored there, in all runs of the program. */
    nextSeq: number;
    /** The offset of the last of them. */
    lastOffset: number | null;
}
export declare const initialPosition: Place;
/** These refusals mean that a copy of the program has used the producer id. */
export declare const collisionCodes: string[];
/** After these refusals, a producer without a name can go on under a new id. */
export declare const newIdCodes: string[];
/** What a lane sends its batches under. */
export interface ProducerId {
    pid: number;
    epoch: number;
    /** The request that has returned the id. */
    claim: SharedRequest<Claim>;
    /** How often the program may have been copied before that request. */
    copies: number;
}
type PartitionPosition = Place & {
    topic: string;
    partition: number;
    epoch: number;
};
type Claim = Schemas["ProducerID"] & {
    partitions?: PartitionPosition[];
};
/** Watches the clocks for signs that the program has been restored from a snapshot. */
export declare class RestoreDetector {
    #private;
    /** Tells whether there may have been a restore since the last call. */
    check(): boolean;
}
export declare class ProducerIds {
    #private;
    readonly name: string | undefined;
    /** A lane or a topic has gone, so the places from the claim may be out of date. */
    positionsAreStale: boolean;
    /** The id and epoch that the claim of the name has returned; undefined until then. */
    namedId: Schemas["ProducerID"] | undefined;
    constructor(server: Server, name: string | undefined);
    /** Returns the id that lanes begin with. */
    current(deadline?: number): Promise<ProducerId>;
    /** Keeps an unused id for the lanes to begin with, and returns true, unless they have an id or a name. */
    offer(id: Schemas["ProducerID"]): boolean;
    /** Claims the name, unless that has been done, and returns where it was in each partition at that time. */
    claimedPositions(): Promise<PartitionPosition[]>;
    /** Returns where the sequence of a new lane begins. */
    startPosition(topic: string, partition: number, deadline?: number): Promise<Place>;
    /**
     * Makes sure that `current` never returns an id again which a lane gives up. If the lane got it back, the server would
     * take a record that equals the lane's first one for a retry, and would not store it.
     */
    discard({ claim }: ProducerId): void;
    /**
     * Tells whether a new batch may be sent under an id. Copies of one snapshot of a program have the same id, so the server
     * would take one's record for a retry of the other's equal record. The answer "duplicate" cannot tell us so, because a
     * proxy that repeats a request causes it too. So where a restore is possible, all lanes get a new id before they send.
     */
    isOwn(producerId: ProducerId | undefined): boolean;
    checkForRestore(): void;
    /** A copy of the program may have every id that was claimed so far, so no lane may go on with one, or take one. */
    noteCopy(): void;
}
export {};
