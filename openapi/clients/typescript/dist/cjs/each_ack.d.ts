import type { components } from "./api.js";
/** The result of `appendEach`. */
export interface EachAck {
    partition: number;
    /** The offset of the first value that this call has stored, or null if it has stored none. */
    offset: number | null;
    /** How many values this call has stored. */
    count: number;
    /** How many values were left out, because their idempotency keys were known. */
    duplicates: number;
    /** How many of the duplicates the server could not compare with the stored records, for example because those are deleted. */
    uncompared: number;
    /** Only with `missingKey: "store"`: how many had no idempotency key. `count` and `duplicates` include them. */
    withoutKey?: number;
}
export declare function eachAckOf(response: components["schemas"]["AppendRecordResponse"]): EachAck;
