// Handles Ctrl-C and the program's exit, in runtimes that have a process, such as Node.js.
//
// Ctrl-C stops the running workers gracefully. But a SIGINT listener also keeps Node.js from ending the program, and a library must
// not change that. So if the program has no listener of its own, the signal is raised again after the workers have stopped.
const found = globalThis.process;
const node = found?.pid && found.listenerCount ? found : undefined; // bundlers define a dummy `process`
/** True in a standalone program. False in a web page or an edge function, which may open only a few connections. */
export const isProcess = node !== undefined;
/**
 * For how long a repeated SIGINT is ignored. The terminal sends Ctrl-C to the program, and npm or another parent may forward it
 * too. If that copy counted as a second Ctrl-C, it would end a worker in the middle of its record.
 */
const repeatedSignalMs = 500;
/** How long a program may keep running after Ctrl-C has stopped its workers. */
const graceMs = 1_000;
/** The functions that stop the running workers. */
const workers = new Set();
/** True from a Ctrl-C that would have ended the program, had the workers not listened for it, until the signal is raised again. */
let hasSwallowedInterrupt = false;
/** Like setTimeout, but it does not keep the program running. */
function later(ms, action) {
    setTimeout(action, ms).unref?.();
}
function onInterrupt() {
    if (!node)
        return;
    hasSwallowedInterrupt = node.listenerCount("SIGINT") === 1;
    // Ignore repeats of the signal only if the program has no listener of its own. A program that has one may remove it, and raise
    // the signal again in order to exit. That signal must not be ignored.
    if (hasSwallowedInterrupt) {
        const ignoreRepeat = () => { };
        node.on("SIGINT", ignoreRepeat);
        later(repeatedSignalMs, () => node.off("SIGINT", ignoreRepeat)); // then a second Ctrl-C ends the program at once
    }
    node.off("SIGINT", onInterrupt);
    for (const stop of workers)
        stop();
}
/** Ends the program as Ctrl-C would have, unless something has begun to listen for the signal meanwhile. */
function interruptAgain() {
    hasSwallowedInterrupt = false;
    if (node?.listenerCount("SIGINT") === 0)
        node.kill(node.pid, "SIGINT");
}
/**
 * Runs `work`, and calls `stop` at Ctrl-C. Listening keeps Node.js from ending the program. So if the program has no
 * listener of its own, and still runs a second after its last worker, the signal is sent again.
 */
export async function untilInterrupt(work, stop) {
    // Ctrl-C is about to end the program, so only wait, and do not run `work`. If a new worker started and listened, a loop that
    // restarts workers would survive every Ctrl-C.
    if (hasSwallowedInterrupt)
        return new Promise((resolve) => setTimeout(resolve, graceMs));
    // Ours must be the first listener, because a listener that was added with `once` can no longer be counted after it has run.
    if (workers.size === 0)
        node?.prependListener("SIGINT", onInterrupt);
    workers.add(stop);
    try {
        await work();
    }
    finally {
        workers.delete(stop);
        if (workers.size === 0)
            node?.off("SIGINT", onInterrupt);
        if (workers.size === 0 && hasSwallowedInterrupt)
            later(graceMs, interruptAgain);
    }
}
const exitListeners = new Set();
function runExitListeners() {
    for (const listener of exitListeners)
        listener();
}
/** Calls `listener` when the program exits, unless the returned function is called first. The listener must be synchronous. */
export function onExit(listener) {
    if (exitListeners.size === 0)
        node?.on("exit", runExitListeners); // only one, because more than ten cause a warning
    exitListeners.add(listener);
    return () => {
        exitListeners.delete(listener);
        if (exitListeners.size === 0)
            node?.off("exit", runExitListeners);
    };
}
