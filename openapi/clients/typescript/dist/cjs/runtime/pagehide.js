"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isInPage = void 0;
exports.pollUntilHidden = pollUntilHidden;
// Ends a page's long polls when the user leaves it.
//
// A page in the back/forward cache is frozen, but its requests stay open. Without HTTP/2, a browser has only six connections to
// a server, so the polls of six such pages would block the page that the user sees.
const abort_js_1 = require("./abort.js");
/**
 * A poll can begin after `pagehide`, so Chromium's later event `freeze` ends polls too. That event goes to the document and does
 * not bubble, so the window has to capture it.
 */
const hideEvents = ["pagehide", "freeze"];
const showEvents = ["pageshow", "resume"];
/**
 * How long to wait for an event that says that the page is back. A frozen page runs no timers, so if this timeout fires, the page
 * is running, even though no event has said so.
 */
const maxHiddenMs = 5_000;
const isInPage = () => "document" in globalThis && typeof globalThis.addEventListener === "function";
exports.isInPage = isInPage;
/** Runs a poll with a signal that is also aborted if the page is hidden. In that case, it returns only once the page is back. */
async function pollUntilHidden(signal, poll) {
    const ended = new AbortController();
    let shown;
    const unlistenToSignal = (0, abort_js_1.onAbort)(signal, () => ended.abort());
    const unlistenToPage = listen(hideEvents, () => {
        shown ??= waitUntilShown(signal); // start listening now, because the page may be frozen before the poll has failed
        ended.abort(new Error("the page was hidden"));
    });
    const result = await poll(ended.signal).finally(() => {
        unlistenToSignal();
        unlistenToPage();
    });
    await shown;
    return { result, wasHidden: shown !== undefined };
}
async function waitUntilShown(signal) {
    const cleanups = [];
    await new Promise((resolve) => {
        const timer = setTimeout(resolve, maxHiddenMs);
        cleanups.push(() => clearTimeout(timer), listen(showEvents, resolve), (0, abort_js_1.onAbort)(signal, resolve));
    });
    for (const cleanup of cleanups)
        cleanup();
}
/** Listens to events of the page until the returned function is called. An element's event with the same name does not count. */
function listen(events, onEvent) {
    const listener = ({ target }) => {
        if (target === globalThis.document || target === globalThis.window)
            onEvent();
    };
    for (const event of events)
        globalThis.addEventListener(event, listener, { capture: true });
    return () => {
        for (const event of events)
            globalThis.removeEventListener(event, listener, { capture: true });
    };
}
