import { type ClientParts, type Handle, type WorkOptions } from "./job.js";
/** Runs workers until they are stopped, have finished a closed topic, or fail permanently. */
export declare function runWorkers(target: ClientParts & {
    topic: string;
    consumer: string;
    transforms: boolean;
}, handle: Handle, options: WorkOptions): Promise<void>;
