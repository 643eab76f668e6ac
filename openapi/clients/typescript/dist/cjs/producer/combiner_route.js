"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.AppendsRoute = void 0;
// Tracks whether the `Combiner` or `SharedAppends` can use POST /appends at the moment. After a failure, the route is paused, for
// twice as long each time, and batches are sent to their partitions' own routes.
//
// A proxy may refuse the route although the server offers it. The proxy's response does not prove that nothing was stored. A batch
// that may be stored must keep its sequence numbers, so it would fail if it needed new ones, as it does after its topic was
// recreated. Records therefore use the route only after a probe, which is a request without records, has reached the server.
const errors_js_1 = require("../errors.js");
const firstPauseMs = 1_000;
const maxPauseMs = 300_000;
/** If combining still works this long after a pause, the next pause is short again. */
const recoveryMs = 10_000;
/** How often an unanswered probe checks whether the program is still sending. */
const idleCheckMs = 1_000;
class AppendsRoute {
    #server;
    #isIdle;
    #onProbed;
    /** True if the server itself has responded to a probe, and to every combined request since. */
    #isReachable = false;
    #isProbing = false;
    #pausedUntil = 0;
    #nextPauseMs = firstPauseMs;
    /** `isIdle` tells whether the client has no batch that could take the route. `onProbed` is called after each probe. */
    constructor(server, isIdle, onProbed = () => { }) {
        this.#server = server;
        this.#isIdle = isIdle;
        this.#onProbed = onProbed;
    }
    get isPaused() {
        return performance.now() < this.#pausedUntil;
    }
    /** Tells whether batches may take the route now. If a probe is due, it starts one in the background. */
    checkUsable() {
        if (this.isPaused)
            return false;
        if (!this.#isReachable && !this.#isProbing)
            void this.probe();
        return this.#isReachable;
    }
    /** Sends an empty list of batches, to find out whether the route reaches the server. */
    async probe() {
        this.#isProbing = true;
        // An unanswered probe must not keep the program running after its last record.
        const abandoned = new AbortController();
        const timer = setInterval(() => this.#isIdle() && abandoned.abort(), idleCheckMs);
        const request = { expectsField: "appends", deadline: 0, prefer: "probe", body: '{"appends":[]}', signal: abandoned.signal };
        const result = await this.#server.attempt("POST", "/appends", request);
        clearInterval(timer);
        this.#isProbing = false;
        this.#isReachable = "answer" in result;
        if (!this.#isReachable)
            this.#pause();
        this.#onProbed();
    }
    noteSuccess() {
        if (performance.now() > this.#pausedUntil + recoveryMs)
            this.#nextPauseMs = firstPauseMs;
    }
    noteFailure(error) {
        const isFromServer = error instanceof errors_js_1.OncelogError && error.problem !== undefined;
        if (!isFromServer)
            this.#isReachable = false;
        this.#pause();
    }
    #pause() {
        if (this.isPaused)
            return; // requests that fail together count once
        this.#pausedUntil = performance.now() + this.#nextPauseMs;
        this.#nextPauseMs = Math.min(2 * this.#nextPauseMs, maxPauseMs);
    }
}
exports.AppendsRoute = AppendsRoute;
