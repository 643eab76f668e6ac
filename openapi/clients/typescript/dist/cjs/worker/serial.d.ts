import type { Subscription } from "./job.js";
export declare class SerialWorker {
    #private;
    constructor(of: Subscription, name: string);
    run(): Promise<void>;
}
