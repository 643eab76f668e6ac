import { type Server } from "./server.js";
import type { Handle, WorkOptions } from "./subscription.js";
import type { Writer } from "./transaction.js";
/** Runs workers until they are stopped, have done all of a closed topic, or something fails for good. */
export declare function runWorkers(target: {
    server: Server;
    writer: Writer;
    topic: string;
    consumer: string;
    transforms: boolean;
}, handle: Handle, options: WorkOptions): Promise<void>;
