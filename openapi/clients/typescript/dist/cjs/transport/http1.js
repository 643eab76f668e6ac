"use strict";
// Keeps the fetch of Node.js on HTTP/1.1.
//
// By default, that fetch uses HTTP/2 over TLS. There, aborting a request ends only its stream, and the connection
// stays in the pool. If that connection is dead, as after a NAT has dropped it, every retry would time out on it too.
// With HTTP/1.1, an abort closes the connection.
Object.defineProperty(exports, "__esModule", { value: true });
exports.globalDispatcher = void 0;
exports.http1Options = http1Options;
const host = globalThis;
/** Returns undici's global dispatcher for one version of the dispatcher API. Node.js uses version 2. */
const globalDispatcher = (version) => host[Symbol.for(`undici.globalDispatcher.${version}`)];
exports.globalDispatcher = globalDispatcher;
/** Passes requests to the global dispatcher, so that the program's proxy, certificates and mocks still apply. */
const dispatcher = {
    dispatch(options, handler) {
        // The program may have replaced the global fetch with that of an older undici, whose handlers have other methods.
        const target = (0, exports.globalDispatcher)("onRequestStart" in handler ? 2 : 1);
        if (!target)
            throw new TypeError("undici has no global dispatcher for this fetch; pass it as the client's option fetch");
        return target.dispatch({ ...options, allowH2: false }, handler);
    },
    get isMockActive() {
        return (0, exports.globalDispatcher)(2)?.isMockActive;
    },
};
/** Returns the options that keep the global fetch from using HTTP/2 for `url`. In other runtimes, there are none. */
function http1Options(url) {
    const mayUseHTTP2 = url.startsWith("https:");
    // Node.js loads undici, which creates the global dispatcher, only when a class such as Request is first accessed.
    if (!mayUseHTTP2 || typeof Request === "undefined")
        return {};
    // A later version of the API might not work with this dispatcher at all.
    return (0, exports.globalDispatcher)(2) && !(0, exports.globalDispatcher)(3) ? { dispatcher } : {};
}
