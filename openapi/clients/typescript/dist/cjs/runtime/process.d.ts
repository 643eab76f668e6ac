/** It is a program of its own, and no page or function with only a few connections. */
export declare const isProcess: boolean;
/**
 * Runs `work`, and calls `stop` at Ctrl-C. Listening keeps Node.js from ending the program. So if the program has no
 * listener of its own, and still runs a second after its last worker, the signal is sent again.
 */
export declare function untilInterrupt(work: () => Promise<void>, stop: () => void): Promise<void>;
/** Calls `listener` if the program ends before the returned function is called. It cannot wait for anything then. */
export declare function onExit(listener: () => void): () => void;
