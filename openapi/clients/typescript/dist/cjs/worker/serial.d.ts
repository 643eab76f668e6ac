import type { Job } from "./job.js";
export declare class SerialDispatcher {
    #private;
    constructor(job: Job, name: string);
    run(): Promise<void>;
}
