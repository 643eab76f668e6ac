/** True in a standalone program. False in a web page or an edge function, which may open only a few connections. */
export declare const isProcess: boolean;
/**
 * Runs `work`, and calls `stop` at Ctrl-C. Listening keeps Node.js from ending the program. So if the program has no
 * listener of its own, and still runs a second after its last worker, the signal is sent again.
 */
export declare function untilInterrupt(work: () => Promise<void>, stop: () => void): Promise<void>;
/** Calls `listener` when the program exits, unless the returned function is called first. The listener must be synchronous. */
export declare function onExit(listener: () => void): () => void;
