import type { FenceHeader, Schemas, Server } from "../server.js";
import { type ProducerIds } from "./producer_id.js";
export declare class IdPool {
    #private;
    constructor(server: Server, sendIds: ProducerIds);
    /**
     * Appends an encoded record. Returns undefined if no id is usable. The record is then not stored, and the caller must use
     * an idempotency key.
     */
    append(url: string, record: string, deadline: number, fence: FenceHeader | undefined): Promise<Schemas["AppendResponse"] | undefined>;
}
