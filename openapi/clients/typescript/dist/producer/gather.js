// Waits briefly, so that the records which a program sends in one iteration of the event loop can share a request.
/**
 * How many microtasks `gather` waits for the next addition. A caller whose record was just acknowledged may pass through several
 * promises before it sends its next one.
 */
const gatherTicks = 16;
/**
 * Waits while callers keep adding to a collection in this iteration of the event loop, or until its `size` is `enough`. Otherwise
 * the first addition would be sent alone. It uses no timer, because that would add a delay, and would never fire under a test's
 * fake timers.
 */
export async function gather(size, enough) {
    // `quiet` counts the microtasks since the last addition. Each `await undefined` waits for one.
    for (let quiet = 0; quiet < gatherTicks && size() < enough;) {
        const before = size();
        await undefined;
        quiet = size() > before ? 0 : quiet + 1;
    }
}
/** Waits for as many microtasks as `gather` does if nothing is added. */
export const waitForMicrotasks = () => gather(() => 0, 1);
/**
 * Lets the event loop handle the events that have already arrived, such as responses and a web server's requests. It posts a
 * message, because setImmediate is missing in browsers, and fake timers replace it. Without message channels, it does nothing.
 */
export async function handlePendingEvents() {
    let backstop;
    try {
        const { port1, port2 } = new globalThis.MessageChannel();
        await new Promise((resolve) => {
            port1.onmessage = resolve;
            port2.postMessage(null);
            backstop = setTimeout(resolve, 5); // a test setup may have replaced the class with a stub that delivers nothing
        });
        port1.close();
    }
    catch { } // some edge runtimes lack the class, and others have one that throws
    clearTimeout(backstop);
}
