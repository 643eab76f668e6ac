"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.TokenSource = void 0;
// Gets each request's token from the program's token function.
const errors_js_1 = require("../errors.js");
const abort_js_1 = require("../runtime/abort.js");
const connect_js_1 = require("./connect.js");
const exchange_js_1 = require("./exchange.js");
class TokenSource {
    #function;
    /** The function's last valid result, and the token in it. */
    #last;
    constructor(tokenFunction) {
        this.#function = tokenFunction;
    }
    /**
     * Returns the current token. Once the function has worked, a failure is retried like an outage of the server. Before
     * that, its cause is more likely a wrong setting, which the program should learn of at once.
     */
    async current(signal) {
        try {
            return this.#tokenIn(await callInTime(this.#function, signal));
        }
        catch (cause) {
            if ((0, exchange_js_1.isFromNextJs)(cause))
                throw cause;
            // A call that was aborted says nothing about the function.
            const retryable = this.#last !== undefined || Boolean(signal?.aborted);
            const detail = `the token function failed: ${Object(cause).message ?? String(cause)}`;
            const error = new errors_js_1.OncelogError({ code: retryable ? "unreachable" : "unauthenticated", detail, outcome: "not-applied", retryable });
            throw Object.assign(error, { cause });
        }
    }
    #tokenIn(result) {
        // If the function has returned the same text again, reuse its token, so that readToken warns of an odd token only once.
        if (typeof result === "string" && result === this.#last?.result)
            return this.#last.token;
        const given = result ?? "";
        if (typeof given !== "string" && !ArrayBuffer.isView(given))
            throw new TypeError(`it must return a string, but its result has the type ${typeof given}`);
        const token = given.length > 0 ? (0, connect_js_1.readToken)(given) : "";
        if (token === "")
            throw new Error("it returned no token");
        this.#last = { result, token };
        return token;
    }
}
exports.TokenSource = TokenSource;
/** Calls the token function with a timeout. One that never returns must not block its request, and all records behind it, forever. */
function callInTime(tokenFunction, signal) {
    let timer;
    let unlisten;
    const givenUp = new Promise((_, reject) => {
        timer = setTimeout(() => reject(new Error("it has not returned in time")), exchange_js_1.silenceMs);
        unlisten = (0, abort_js_1.onAbort)(signal, () => reject((0, abort_js_1.reasonOf)(signal)));
    });
    const call = async () => tokenFunction();
    return Promise.race([givenUp, call()]).finally(() => {
        clearTimeout(timer);
        unlisten();
    });
}
