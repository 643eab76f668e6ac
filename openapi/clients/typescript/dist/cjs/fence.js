"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Fence = void 0;
// Lets the server refuse the appends and transactions of a named client that another one has replaced.
//
// The batches of `send` carry the name's producer id and epoch. These other writes do not, so they get them in a header.
const errors_js_1 = require("./errors.js");
const limits_js_1 = require("./limits.js");
/** After this time, a browser asks again whether the server checks fences, because it may have been upgraded. */
const recheckMs = 60_000;
/** Only pages and their workers have an origin. */
const isInBrowser = () => "origin" in globalThis;
class Fence {
    #server;
    #ids;
    #support;
    #hasWarned = false;
    constructor(server, ids) {
        this.#server = server;
        this.#ids = ids;
    }
    /** Like `header`, but first claims the client's name if it has one. */
    async claim() {
        if (this.#ids.name)
            await this.#ids.current().catch(throwAsNotApplied);
        return this.header();
    }
    /** Returns the header for a write, or undefined if the client has not claimed a name, or cannot send the header. */
    async header() {
        const id = this.#ids.namedId;
        if (!id)
            return undefined;
        // An older server ignores the header. But its CORS preflight may not allow it, and a browser then sends nothing at all.
        if (isInBrowser() && !(await this.#serverChecksFences().catch(throwAsNotApplied))) {
            this.#warnOnce();
            return undefined;
        }
        return { value: `${id.pid}/${id.epoch}`, onIgnored: () => this.#warnOnce() };
    }
    #serverChecksFences() {
        if (this.#support && performance.now() < this.#support.validUntil)
            return this.#support.checksFences;
        const checksFences = (0, limits_js_1.askLimits)(this.#server, this.#server.deadline()).then((limits) => limits.checksFences);
        this.#support = { checksFences, validUntil: performance.now() + recheckMs };
        checksFences.catch(() => {
            this.#support = undefined;
        });
        return checksFences;
    }
    #warnOnce() {
        if (this.#hasWarned)
            return;
        this.#hasWarned = true;
        console.warn("append and transaction may not be fenced if another client claims this name; " +
            "the server is older than 0.17, or a proxy drops the header Producer-Fence");
    }
}
exports.Fence = Fence;
/** Fails a write whose records have not been sent, with a copy of an error that other calls may have got too. */
function throwAsNotApplied(error) {
    if (!(error instanceof errors_js_1.OncelogError))
        throw error;
    const { code, message, retryable, status, problem } = error;
    const detail = message.replace(` (${code})`, ""); // the constructor adds the code again
    throw new errors_js_1.OncelogError({ code, detail, outcome: "not-applied", retryable }, status, problem);
}
