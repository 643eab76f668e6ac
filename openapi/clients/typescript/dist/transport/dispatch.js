// Makes a write on Node.js without fetch, whose streams and classes cost more than all the rest of an append.
//
// The request goes straight to the "dispatcher" behind the global fetch, which belongs to undici, the HTTP library of Node.js. It
// thus has the same connections, proxy, certificates and tracing, and the client needs no import that a bundler would have to leave
// out. Reads and claims stay with fetch, which decompresses them.
import { onAbort, reasonOf } from "../runtime/abort.js";
import { kindOfGlobalFetch } from "../runtime/global_fetch.js";
import { silenceMs } from "./exchange.js";
import { globalDispatcher } from "./http1.js";
/** Returns the dispatcher that the global fetch uses, or undefined if requests have to go through that function. */
export function dispatcherBehindFetch() {
    const hasUnknownAPI = globalDispatcher(3) !== undefined;
    if (kindOfGlobalFetch() !== "node" || hasUnknownAPI)
        return undefined;
    return globalDispatcher(2); // the first call of fetch creates it
}
/** Like `exchange`, but with a dispatcher. */
export function dispatch(dispatcher, url, { method, headers, body }, options) {
    const pathAt = url.indexOf("/", url.indexOf("//") + 2);
    const request = {
        origin: url.slice(0, pathAt),
        path: url.slice(pathAt),
        method,
        // Some firewalls refuse a request without the first two, which fetch sends too.
        headers: { Accept: "*/*", "User-Agent": "node", "Accept-Encoding": "identity", ...headers },
        body,
        maxRedirections: 0,
        allowH2: false, // see http1.ts
    };
    return new Promise((resolve, reject) => {
        if (options.signal?.aborted)
            throw reasonOf(options.signal);
        const pending = new PendingResponse(url, options, resolve, reject);
        try {
            dispatcher.dispatch(request, handlerFor(pending));
        }
        catch (error) {
            pending.onError(error);
        }
    });
}
/** Collects a response, and ends its request at a timeout or an abort. */
class PendingResponse {
    #url;
    #resolve;
    #reject;
    #unlisten;
    #chunks = [];
    #answer;
    #timer;
    /** Ends the request. It is set once the request has a connection. */
    #abortRequest;
    #aborted;
    constructor(url, { extraMs, signal }, resolve, reject) {
        this.#url = url;
        this.#resolve = resolve;
        this.#reject = reject;
        this.#restartTimeout(silenceMs + extraMs);
        this.#unlisten = onAbort(signal, () => this.#abort(reasonOf(signal)));
    }
    onConnect(abortRequest) {
        // A request that was given up while it waited for its connection must not be sent now.
        if (this.#aborted)
            abortRequest(this.#aborted.reason);
        else
            this.#abortRequest = abortRequest;
    }
    /** `header` takes a name in lower case. */
    onHeaders(status, header) {
        const headers = { get: (name) => header(name.toLowerCase()) ?? null };
        this.#answer = { ok: status >= 200 && status < 300, status, type: "basic", url: this.#url, headers };
    }
    onData(chunk) {
        this.#chunks.push(chunk);
        this.#restartTimeout(silenceMs);
    }
    onEnd() {
        this.#cleanUp();
        const [answer, body] = [this.#answer, Buffer.concat(this.#chunks)];
        // A proxy may compress the response although the request has asked it not to.
        const isCompressed = body.length > 0 && answer.headers.get("Content-Encoding") === "gzip";
        if (!isCompressed) {
            this.#resolve({ answer, text: body.toString() });
            return;
        }
        gunzip(body).then((text) => this.#resolve({ answer, text }), (error) => this.onError(error));
    }
    onError(cause) {
        this.#cleanUp();
        this.#reject(new TypeError("the request has failed", { cause })); // as fetch reports it
    }
    #restartTimeout(ms) {
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.#abort(new Error("no answer in time")), ms);
    }
    #abort(reason) {
        this.#cleanUp();
        this.#reject(reason);
        this.#aborted = { reason };
        this.#abortRequest?.(reason);
    }
    #cleanUp() {
        clearTimeout(this.#timer);
        this.#unlisten();
    }
}
async function gunzip(body) {
    return new Response(new Blob([body]).stream().pipeThrough(new DecompressionStream("gzip"))).text();
}
/** Returns the callbacks that a dispatcher expects for a request. */
function handlerFor(pending) {
    return {
        onRequestStart: (controller) => pending.onConnect((reason) => controller.abort(reason)),
        onResponseStart: (_, status, headers) => pending.onHeaders(status, (name) => headers[name]?.toString()),
        onResponseData: (_, chunk) => pending.onData(chunk),
        onResponseEnd: () => pending.onEnd(),
        onResponseError: (_, error) => pending.onError(error),
    };
}
