import type { Server } from "../server.js";
export declare class AppendsRoute {
    #private;
    /** `isIdle` tells whether the client has no batch that could take the route. `onProbed` is called after each probe. */
    constructor(server: Server, isIdle: () => boolean, onProbed?: () => void);
    get isPaused(): boolean;
    /** Tells whether batches may take the route now. If a probe is due, it starts one in the background. */
    checkUsable(): boolean;
    /** Sends an empty list of batches, to find out whether the route reaches the server. */
    probe(): Promise<void>;
    noteSuccess(): void;
    noteFailure(error: unknown): void;
}
