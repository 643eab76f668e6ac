"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Server = exports.blamesARecord = exports.retryDelayMs = void 0;
exports.path = path;
exports.pause = pause;
const errors_js_1 = require("./errors.js");
const headers_js_1 = require("./headers.js");
const json_js_1 = require("./json.js");
const options_js_1 = require("./options.js");
const abort_js_1 = require("./runtime/abort.js");
const global_fetch_js_1 = require("./runtime/global_fetch.js");
const pagehide_js_1 = require("./runtime/pagehide.js");
const slips_js_1 = require("./slips.js");
const connect_js_1 = require("./transport/connect.js");
const deadline_js_1 = require("./transport/deadline.js");
const dispatch_js_1 = require("./transport/dispatch.js");
const exchange_js_1 = require("./transport/exchange.js");
const http1_js_1 = require("./transport/http1.js");
const plain_dispatcher_js_1 = require("./transport/plain_dispatcher.js");
const retry_age_js_1 = require("./transport/retry_age.js");
const token_js_1 = require("./transport/token.js");
const uplink_js_1 = require("./transport/uplink.js");
const working_routes_js_1 = require("./transport/working_routes.js");
const write_limit_js_1 = require("./transport/write_limit.js");
function path(...parts) {
    const wrong = parts.find((part) => part === "" || part === "." || part === ".."); // the request would go to another path
    if (wrong !== undefined)
        throw (0, errors_js_1.invalid)(`a name or an id must not be empty, "." or "..", but is "${wrong}"`);
    const kindAt = (i) => String(parts[i - 1]).replace(/s$/, ""); // a topic's name follows "topics", and so on
    return parts.map((part, i) => `/${encodeURIComponent(part ?? (0, slips_js_1.nameOf)(kindAt(i), part))}`).join("");
}
/** Waits, but only until the signal is aborted. */
function pause(ms, signal) {
    return new Promise((resolve) => {
        const timer = setTimeout(() => {
            unlisten();
            resolve();
        }, ms);
        const unlisten = (0, abort_js_1.onAbort)(signal, () => {
            clearTimeout(timer);
            setTimeout(resolve); // a loop that only awaits promises would keep timers and sockets waiting
        });
    });
}
/** Returns the pause before the next attempt, after so many retries. */
const retryDelayMs = (retries) => Math.min(100 * 2 ** retries, 2000) * (0.8 + 0.4 * Math.random());
exports.retryDelayMs = retryDelayMs;
/** The server refuses such a body every time, so no earlier attempt can have been stored either. */
const blamesARecord = ({ problem }) => problem?.errors?.some(({ pointer }) => pointer.includes("/records/"));
exports.blamesARecord = blamesARecord;
/** The server has forgotten earlier batches, so a retry cannot help. An earlier attempt may be stored all the same. */
const gap = "out-of-order-sequence";
/**
 * Tells whether an error is a final refusal that a copy of an earlier attempt would have got too. A refusal of the
 * credentials is not, because they may have been valid when the copy arrived.
 */
const rulesOutCopies = ({ code, retryable, status }) => code === gap || (!retryable && ![0, 401, 403].includes(status));
/** Tells whether the server has forgotten a producer, and cannot say what that has stored. */
const isForgotten = ({ code, problem }) => code === "producer-expired" && typeof problem?.lastSeq !== "number";
/** A maintenance page often announces an hour in Retry-After, although the server is back within seconds. */
const maxForeignRetryAfterMs = 30_000;
/** Sends requests, with retries. */
class Server {
    uplink;
    #writeLimit;
    #giveUpAfter;
    #url;
    #headers = { "Content-Type": "application/json" };
    #tokens;
    #options;
    #served = new working_routes_js_1.WorkingRoutes();
    /** The number of requests that have failed and are being retried. */
    #retrying = 0;
    #offersAppends = false;
    #takesKeyedItems;
    /** A 421 has refused a connection. Requests close theirs until one gets through, or retries would keep it alive. */
    #isMisdirected = false;
    constructor(url, options) {
        const { token } = options;
        const { base, authorization } = (0, connect_js_1.connect)(url, typeof token === "function" ? "" : token);
        this.#tokens = typeof token === "function" ? new token_js_1.TokenSource(token) : undefined;
        this.#url = base;
        if (authorization)
            this.#headers["Authorization"] = authorization;
        this.#options = (0, options_js_1.copyOptions)(options, ["fetch", "onRetry"]);
        this.#giveUpAfter = (0, slips_js_1.numberOption)("giveUpAfter", options.giveUpAfter ?? 120_000, Infinity);
        this.uplink = new uplink_js_1.Uplink(this.#giveUpAfter);
        this.#writeLimit = new write_limit_js_1.WriteLimit(this.#giveUpAfter);
    }
    /** In the time of performance.now, which nobody can set. */
    deadline() {
        return performance.now() + this.#giveUpAfter;
    }
    get failing() {
        return this.#retrying > 0;
    }
    /** Tells whether the last acknowledgement has offered POST /appends. A program's own fetch may not expect that route. */
    get offersAppends() {
        return this.#offersAppends && !this.#options.fetch;
    }
    /** Tells whether that route takes idempotency keys, as the last acknowledgement of such a key has said. */
    get takesKeyedItems() {
        return this.#takesKeyedItems;
    }
    /**
     * A program's fetch, even a global one, its interceptors or its token function may depend on who is calling. Each append then
     * needs its own request.
     */
    get dependsOnCaller() {
        return this.#tokens !== undefined || this.#usesProgramsTransport;
    }
    /** Tells whether requests pass through a fetch or a dispatcher that is not the runtime's own. */
    get #usesProgramsTransport() {
        if (this.#options.fetch || (0, global_fetch_js_1.kindOfGlobalFetch)() === "replaced")
            return true;
        const dispatcher = (0, dispatch_js_1.dispatcherBehindFetch)();
        return dispatcher !== undefined && !(0, plain_dispatcher_js_1.isPlainDispatcher)(dispatcher);
    }
    /** Sends a request once. */
    attempt(method, path, request) {
        return request.isLongPoll && (0, pagehide_js_1.isInPage)() ? this.#pollInPage(method, path, request) : this.#attempt(method, path, request);
    }
    /** A read that the page has ended is no failure, and is repeated. A claim does fail, because it may have got leases. */
    async #pollInPage(method, path, request) {
        for (;;) {
            const { result, wasHidden } = await (0, pagehide_js_1.pollUntilHidden)(request.signal, (signal) => this.#attempt(method, path, { ...request, signal }));
            if (!wasHidden || method !== "GET")
                return result;
        }
    }
    async #attempt(method, path, request) {
        let retryAfterMs = 0;
        const send = async () => {
            const { answer, text } = await this.#fetch(method, path, request);
            retryAfterMs = 1000 * (Number(answer.headers.get("Retry-After")) || 0);
            if (answer.ok && path.endsWith("/batches")) {
                this.#offersAppends = Boolean(answer.headers.get("Oncelog-Appends"));
                if (request.idempotencyKey)
                    this.#takesKeyedItems = Boolean(answer.headers.get("Oncelog-Keyed-Appends"));
            }
            request.onResponseText?.(text);
            const result = read(answer, text, request.expectsField, this.#served.isLost(method, path, answer.status));
            this.#served.noteSuccess(method, path);
            if (request.fence && !answer.headers.get("Producer-Fence"))
                request.fence.onIgnored();
            return result;
        };
        const carry = () => (request.upload ? this.uplink.carry(path, request.body ?? "", request.signal, send) : send());
        try {
            return { answer: await (request.isLimited ? this.#writeLimit.run(request.signal, carry) : carry()) };
        }
        catch (error) {
            return { error, retryAfterMs: (0, errors_js_1.hasCode)(error, "foreign-answer") ? Math.min(retryAfterMs, maxForeignRetryAfterMs) : retryAfterMs };
        }
    }
    /** Sends a request and retries it until the deadline. If the caller has made the `first` attempt, it goes on from there. */
    async call(method, path, request, first) {
        let maybeApplied = request.mayBeStored ?? false;
        // After a retryable refusal of an upload, the server may still accept a copy of the request that a proxy has made.
        let copyMayLand = false;
        // A program's transport may have sent the request before it failed to connect. That must not hide a refusal from which the
        // caller recovers, such as that of a forgotten producer, or an outage would fail the records of every such program.
        let transportMayHaveSent = false;
        let retries = 0;
        try {
            for (let attempt = first;; attempt = undefined) {
                attempt ??= await this.attempt(method, path, request);
                if ("answer" in attempt)
                    return attempt.answer;
                const { error, retryAfterMs } = attempt;
                (0, abort_js_1.throwIfAborted)(request.signal);
                if (!(error instanceof errors_js_1.OncelogError))
                    throw error;
                if (exchange_js_1.doubtfulConnectionFailures.has(error))
                    transportMayHaveSent = true;
                else
                    maybeApplied = (maybeApplied || error.outcome !== "not-applied") && !(0, exports.blamesARecord)(error);
                if (request.upload && error.retryable && error.status !== 0)
                    copyMayLand = true;
                const delay = Math.max((0, exports.retryDelayMs)(retries), retryAfterMs);
                const isBeyondQuota = request.optional && error.code === "rate-limited";
                if (!error.retryable || error.code === gap || isBeyondQuota || (0, deadline_js_1.givesUp)(request.deadline, performance.now() + delay, error)) {
                    const copyMayBeStored = copyMayLand && (!rulesOutCopies(error) || (request.retryAges?.length && isForgotten(error)));
                    if (maybeApplied || copyMayBeStored || (transportMayHaveSent && !rulesOutCopies(error)))
                        error.outcome = "unknown";
                    throw error;
                }
                if (retries++ === 0) {
                    this.#retrying++;
                    (this.#options.onRetry ?? warn)(error);
                }
                await pause(delay, request.signal);
            }
        }
        finally {
            if (retries > 0)
                this.#retrying--;
        }
    }
    async #fetch(method, path, { body, idempotencyKey, prefer, bookmark, fence, retryAges, signal, upload, isCommit, waitMs = 0 }) {
        const send = this.#options.fetch ?? globalThis.fetch;
        if (typeof send !== "function")
            throw new TypeError("there is no function fetch here; pass one as the client's option fetch");
        const headers = { ...this.#headers };
        if (this.#tokens)
            headers["Authorization"] = `Bearer ${await this.#tokens.current(signal)}`;
        if (idempotencyKey)
            headers["Idempotency-Key"] = `"${(0, headers_js_1.headerValue)(idempotencyKey)}"`; // the quotes keep spaces at its ends
        const preferences = [prefer, idempotencyKey && (0, headers_js_1.keyPreference)(idempotencyKey)].filter(Boolean);
        if (preferences.length > 0)
            headers["Prefer"] = preferences.join(", ");
        if (bookmark !== undefined)
            headers["Producer-Bookmark"] = bookmark;
        if (fence)
            headers["Producer-Fence"] = fence.value;
        const retryAge = retryAges && (0, retry_age_js_1.noteSends)(retryAges);
        if (retryAge)
            headers["Oncelog-Retry-Age"] = retryAge;
        const closesConnection = this.#isMisdirected;
        if (closesConnection)
            headers["Connection"] = "close"; // a browser drops this header, and reconnects by itself
        const extraMs = waitMs + (body?.length ?? 0) / 20; // a large body may go at 20 kB/s
        const init = body === undefined ? { method, headers } : { method, headers, body };
        const dispatcher = (upload || isCommit) && !this.#options.fetch ? (0, dispatch_js_1.dispatcherBehindFetch)() : undefined;
        try {
            const result = dispatcher
                ? await (0, dispatch_js_1.dispatch)(dispatcher, this.#url + path, init, { extraMs, signal })
                : await (0, exchange_js_1.exchange)(send, this.#url + path, { ...init, ...(this.#options.fetch ? {} : (0, http1_js_1.http1Options)(this.#url)) }, { extraMs, signal });
            if (result.answer.status === 421)
                this.#isMisdirected = true;
            else if (closesConnection)
                this.#isMisdirected = false;
            return result;
        }
        catch (error) {
            if (closesConnection)
                this.#isMisdirected = false; // a fetch that refuses the header must not fail forever
            throw (0, exchange_js_1.unanswered)(this.#url, error, this.#usesProgramsTransport);
        }
    }
}
exports.Server = Server;
const warn = (error) => console.warn(`${error.message}; trying again`);
/** Returns the JSON of an answer. Throws an error if it is a problem, or not from an oncelog server. */
function read({ ok, status, type, url, headers }, text, expectsField, isRouteLost) {
    if (expectsField === null && status === 204)
        return undefined;
    const [address] = url.split("?"); // the query may have a text that was searched for
    if (type === "opaqueredirect" || (status >= 300 && status < 400)) {
        const detail = `${address} answered with a redirect, which is not followed; give the client the server's final address`;
        throw new errors_js_1.OncelogError({ code: "foreign-answer", detail, outcome: "unknown", retryable: false }, status);
    }
    let body;
    try {
        body = (0, json_js_1.parse)(text);
    }
    catch { } // not JSON
    if (typeof body === "object" && body !== null) {
        const cursor = headers.get("Next-Cursor");
        if (ok && expectsField !== null && expectsField in body)
            return (cursor ? { ...body, cursor } : body);
        if (!ok && "outcome" in body) {
            const refusal = new errors_js_1.OncelogError(body, status, body);
            if (headers.get("Auto-Create") === "paused")
                errors_js_1.autoCreatePauses.add(refusal);
            throw refusal;
        }
    }
    if (status === 413) {
        const detail = `${address} answered 413, but not in oncelog's format; the request is too large for a proxy in front of the server`;
        throw new errors_js_1.OncelogError({ code: "foreign-answer", detail, outcome: "not-applied", retryable: false }, status);
    }
    const detail = `${address} answered ${status}, but not in oncelog's format; check the URL, and any proxy in front of the server`;
    const retryable = ok || status >= 500 || [408, 425, 429].includes(status) || isRouteLost;
    throw new errors_js_1.OncelogError({ code: "foreign-answer", detail, outcome: "unknown", retryable }, status);
}
