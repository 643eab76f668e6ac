import { type Attempt, type Request, type Schemas, type Server } from "../server.js";
export type BatchAck = Pick<Schemas["AppendResponse"], "baseOffset" | "lastOffset" | "duplicate" | "uncompared">;
/** A batch that has its sequence numbers. */
export interface NumberedBatch {
    topic: string;
    partition: number;
    /** See `PendingRecord`. */
    partitionCount: number | undefined;
    baseSeq: number;
    count: number;
    /** The URL and the request for sending the batch on its own. */
    url: string;
    request: Request & {
        body: string;
    };
}
export declare class Combiner {
    #private;
    constructor(server: Server);
    /**
     * Sends a batch once, alone or in a combined request. Set `mayCombine` only if the batch has never been sent, and its partition
     * has nothing else in flight.
     */
    attempt(batch: NumberedBatch, mayCombine: boolean): Promise<Attempt<BatchAck>>;
    /** Tells whether the batches that are ready now should share requests. */
    shouldCombine(): boolean;
}
