"use strict";
// Ctrl-C and the end of the program, where there is a process as in Node.js.
Object.defineProperty(exports, "__esModule", { value: true });
exports.isProcess = void 0;
exports.untilInterrupt = untilInterrupt;
exports.onExit = onExit;
const found = globalThis.process;
const node = found?.pid && found.listenerCount ? found : undefined; // bundlers define a stand-in
/** It is a program of its own, and no page or function with only a few connections. */
exports.isProcess = node !== undefined;
/**
 * The terminal sends Ctrl-C to the program, and npm or another parent may pass it on too. Taken for a second Ctrl-C, that
 * echo would end a worker in the middle of its record.
 */
const repeatedSignalMs = 500;
/** How long a program may go on after its workers have stopped at Ctrl-C. */
const graceMs = 1_000;
/** The functions that stop the running workers. */
const workers = new Set();
/** A Ctrl-C would have ended the program if no worker had listened, and has not been sent again yet. */
let hasSwallowedInterrupt = false;
/** Like setTimeout, but it does not keep the program running. */
function later(ms, action) {
    setTimeout(action, ms).unref?.();
}
function onInterrupt() {
    if (!node)
        return;
    hasSwallowedInterrupt = node.listenerCount("SIGINT") === 1;
    // A program with a listener of its own may remove that, and raise the signal again in order to end. That is no echo.
    if (hasSwallowedInterrupt) {
        const ignoreRepeat = () => { };
        node.on("SIGINT", ignoreRepeat);
        later(repeatedSignalMs, () => node.off("SIGINT", ignoreRepeat)); // then a second Ctrl-C ends the program at once
    }
    node.off("SIGINT", onInterrupt);
    for (const stop of workers)
        stop();
}
function interruptAgain() {
    hasSwallowedInterrupt = false;
    if (node?.listenerCount("SIGINT") === 0)
        node.kill(node.pid, "SIGINT");
}
/**
 * Runs `work`, and calls `stop` at Ctrl-C. Listening keeps Node.js from ending the program. So if the program has no
 * listener of its own, and still runs a second after its last worker, the signal is sent again.
 */
async function untilInterrupt(work, stop) {
    // The program is about to end. If a new worker began and listened, a loop around it would survive every Ctrl-C.
    if (hasSwallowedInterrupt)
        return new Promise((resolve) => setTimeout(resolve, graceMs));
    // It has to be the first listener, because one that was added with `once` can no longer be counted after it has run.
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
/** Calls `listener` if the program ends before the returned function is called. It cannot wait for anything then. */
function onExit(listener) {
    if (exitListeners.size === 0)
        node?.on("exit", runExitListeners); // only one, because more than ten cause a warning
    exitListeners.add(listener);
    return () => {
        exitListeners.delete(listener);
        if (exitListeners.size === 0)
            node?.off("exit", runExitListeners);
    };
}
