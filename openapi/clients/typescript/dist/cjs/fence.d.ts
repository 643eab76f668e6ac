import type { ProducerIds } from "./producer/producer_id.js";
import { type FenceHeader, type Server } from "./server.js";
export declare class NameFence {
    #private;
    constructor(server: Server, ids: ProducerIds);
    /** Like `header`, but first claims the client's name if it has one. */
    claim(topic: string): Promise<FenceHeader | undefined>;
    /** Returns the header for a write, or undefined if the client has not claimed a name, or cannot send the header. */
    header(topic: string): Promise<FenceHeader | undefined>;
}
