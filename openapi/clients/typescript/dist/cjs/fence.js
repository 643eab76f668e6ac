"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.NameFence = void 0;
// Lets the server refuse the appends and transactions of a named client that another one has replaced.
//
// A client "claims" its producer name by asking the server for the name's producer id and a new epoch. That fences the clients with
// older epochs. The batches of `send` carry the id and the epoch in their bodies. Appends and transactions do not, so they get them
// in the header Producer-Fence.
const errors_js_1 = require("./errors.js");
const server_js_1 = require("./server.js");
/** After this time, the client tries again if the claim of its name was refused, or if a browser did not let it send the header. */
const recheckMs = 60_000;
const headerIsLost = "a proxy drops or does not allow the header Producer-Fence";
/** Only web pages and their web workers have an origin. */
const isInBrowser = () => "origin" in globalThis;
/** Tells whether an error comes from an HTTP response, as opposed to a network failure or a timeout. */
const isResponse = (error) => error instanceof errors_js_1.OncelogError && error.status !== 0;
/** Distinguishes a refusal of the claim from an outage or a wrong token, which would fail the transaction too. */
const isClaimRefused = (error) => isResponse(error) && error.status !== 401 && (!error.retryable || error.code === "rate-limited");
class NameFence {
    #server;
    #ids;
    /** The last check of whether the browser can send the header. Its result is reused until `validUntil`. */
    #probe;
    #claimsPausedUntil = 0;
    #hasWarned = false;
    constructor(server, ids) {
        this.#server = server;
        this.#ids = ids;
    }
    /** Like `header`, but first claims the client's name if it has one. */
    async claim(topic) {
        const shouldClaim = this.#ids.name && performance.now() >= this.#claimsPausedUntil;
        if (shouldClaim && (await this.#canSendHeader(topic)))
            await this.#claimName();
        return this.header(topic);
    }
    /** Returns the header for a write, or undefined if the client has not claimed a name, or cannot send the header. */
    async header(topic) {
        const id = this.#ids.namedId;
        if (!id || !(await this.#canSendHeader(topic)))
            return undefined;
        return { value: `${id.pid}/${id.epoch}`, onIgnored: () => this.#warnOnce(headerIsLost) };
    }
    /** Claims the name. A program may be allowed to commit transactions, but not to claim its name. It then continues without a fence. */
    async #claimName() {
        try {
            await this.#ids.current();
        }
        catch (error) {
            if (!isClaimRefused(error))
                throwAsNotApplied(error);
            this.#claimsPausedUntil = performance.now() + recheckMs;
            this.#warnOnce(`its claim was refused: ${error.message}`);
        }
    }
    /**
     * Tells whether requests may carry the header. A browser sends nothing at all if the CORS preflight of a proxy does not allow it.
     */
    async #canSendHeader(topic) {
        if (!isInBrowser())
            return true;
        if (!this.#probe || performance.now() >= this.#probe.validUntil) {
            this.#probe = { isAllowed: this.#probeHeader(topic), validUntil: performance.now() + recheckMs };
        }
        const probe = this.#probe;
        const isAllowed = await probe.isAllowed.catch((error) => {
            probe.validUntil = 0;
            return throwAsNotApplied(error);
        });
        // A success is kept forever. A later probe could fail because of a bad connection, and that would switch fencing off.
        if (isAllowed)
            probe.validUntil = Infinity;
        else
            this.#warnOnce(headerIsLost);
        return isAllowed;
    }
    /**
     * Sends the header with a request that ignores it. A script cannot tell a refused preflight from a network failure, so
     * the header is blamed only if that request fails twice, while the same request without it gets a response.
     */
    async #probeHeader(topic) {
        const url = (0, server_js_1.path)("topics", topic);
        const plain = { expectsField: "partitions", deadline: this.#server.deadline() };
        const withHeader = { ...plain, fence: { value: "0/0", onIgnored: () => { } } };
        for (let tries = 0; tries < 2; tries++) {
            const attempt = await this.#server.attempt("GET", url, withHeader);
            if ("answer" in attempt || isResponse(attempt.error))
                return true;
            // Wait until the server responds to the request without the header. Any response will do, even an error.
            await this.#server.call("GET", url, plain).catch((error) => {
                if (!isResponse(error))
                    throw error;
            });
        }
        return false;
    }
    #warnOnce(reason) {
        if (this.#hasWarned)
            return;
        this.#hasWarned = true;
        console.warn(`append and transaction may not be fenced if another client claims this name; ${reason}`);
    }
}
exports.NameFence = NameFence;
/** Fails a write whose records have not been sent. */
function throwAsNotApplied(error) {
    throw (0, errors_js_1.withOutcome)(error, "not-applied");
}
