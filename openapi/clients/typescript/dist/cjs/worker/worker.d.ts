import { type Handle, type Job, type WorkOptions } from "./job.js";
/** Runs workers until they are stopped, have done all of a closed topic, or something fails for good. */
export declare function runWorkers(target: Pick<Job, "server" | "writer" | "topics" | "topic" | "consumer"> & {
    transforms: boolean;
}, handle: Handle, options: WorkOptions): Promise<void>;
