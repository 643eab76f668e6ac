// Ctrl-C, where the program runs in Node.js.
const found = globalThis.process;
const node = found?.pid && found.listenerCount ? found : undefined; // bundlers define a stand-in
const listeners = new Set();
let swallowed = false;
function interrupted() {
    node?.off("SIGINT", interrupted); // a second Ctrl-C ends the program at once
    swallowed = node?.listenerCount("SIGINT") === 0;
    for (const listener of listeners)
        listener();
}
/**
 * Calls `listener` at Ctrl-C, until the returned function is called. Listening keeps Node.js from ending the program.
 * So if nobody else handles the signal, and the program still runs a second after the last worker, it is sent again.
 */
export function onInterrupt(listener) {
    if (listeners.size === 0)
        node?.on("SIGINT", interrupted);
    listeners.add(listener);
    return () => {
        listeners.delete(listener);
        if (listeners.size > 0)
            return;
        node?.off("SIGINT", interrupted);
        if (swallowed)
            setTimeout(() => node?.kill(node.pid, "SIGINT"), 1_000).unref?.();
        swallowed = false;
    };
}
