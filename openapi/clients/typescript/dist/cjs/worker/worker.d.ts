import { type Handle, type Job, type WorkOptions } from "./job.js";
/** Runs workers until they are stopped, have finished a closed topic, or fail permanently. */
export declare function runWorkers(target: Pick<Job, "server" | "writer" | "topics" | "topic" | "consumer"> & {
    transforms: boolean;
}, handle: Handle, options: WorkOptions): Promise<void>;
