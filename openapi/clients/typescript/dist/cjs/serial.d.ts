import type { Subscription } from "./subscription.js";
export declare class SerialWorker {
    #private;
    constructor(of: Subscription, name: string);
    run(): Promise<void>;
}
