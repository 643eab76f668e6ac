// Helpers for abort signals, including long-lived ones such as a worker's.
//
// React Native's signals have neither `reason` nor `throwIfAborted`, so the client uses the functions below instead.
const listenersOf = new WeakMap();
const reasons = new WeakMap();
/** Aborts a controller, and keeps the reason for `reasonOf`. */
export function abort(controller, reason) {
    if (!controller.signal.aborted)
        reasons.set(controller.signal, reason);
    controller.abort(reason);
}
/** Returns why a signal was aborted, or undefined if it was not. Each call returns the same object. */
export function reasonOf(signal) {
    if (!signal?.aborted)
        return undefined;
    if (signal.reason !== undefined)
        return signal.reason;
    if (!reasons.has(signal))
        reasons.set(signal, Object.assign(new Error("the operation was aborted"), { name: "AbortError" }));
    return reasons.get(signal);
}
export function throwIfAborted(signal) {
    if (signal?.aborted)
        throw reasonOf(signal);
}
/**
 * Calls `listener` when a signal is aborted, or at once if it already is. The returned function removes the listener.
 *
 * Each signal gets only one real event listener. In Node.js, more than ten cause a warning, and AbortSignal.any leaks memory for
 * as long as the signal lives.
 */
export function onAbort(signal, listener) {
    if (!signal || signal.aborted) {
        if (signal)
            listener();
        return () => { };
    }
    const listeners = listenersOf.get(signal) ?? listenTo(signal);
    listeners.add(listener);
    return () => listeners.delete(listener);
}
function listenTo(signal) {
    const listeners = new Set();
    listenersOf.set(signal, listeners);
    signal.addEventListener("abort", () => {
        for (const listener of listeners)
            listener();
    });
    return listeners;
}
