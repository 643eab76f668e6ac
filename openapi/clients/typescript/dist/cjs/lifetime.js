"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ReaderLifetime = void 0;
// Tracks how a reader ends: at the last record, with an error, or because the program cancels it.
//
// A reader (reader.ts) is a generator of records that is fed by a generator of pages. `run` wraps the pages, and `watch` wraps the
// records, which the program iterates over.
const errors_js_1 = require("./errors.js");
const abort_js_1 = require("./runtime/abort.js");
/** The abort reason when the program calls the reader's `return`. It ends the reader, and is never thrown to the program. */
const cancelled = new Error("the reader was cancelled");
class ReaderLifetime {
    #cancel = new AbortController();
    #advice;
    #state = "open";
    /** `advice` ends the error about a reader that is used after it has ended early. It says how to continue reading. */
    constructor(advice) {
        this.#advice = advice;
    }
    /** The signal for the reader's requests. It is aborted when the reader is cancelled. */
    get signal() {
        return this.#cancel.signal;
    }
    /** Yields the pages until the reader is cancelled. If the caller's `signal` is aborted, it throws the reason. */
    async *run(pages, signal) {
        try {
            while (this.#state === "open") {
                // Listen only while waiting for a page. Otherwise a long-lived signal would keep a reader in memory that the program has
                // dropped.
                const unlisten = (0, abort_js_1.onAbort)(signal, () => (0, abort_js_1.abort)(this.#cancel, (0, abort_js_1.reasonOf)(signal)));
                const page = await pages.next().finally(unlisten);
                if (page.done)
                    this.#state = "complete";
                else
                    yield page.value;
            }
        }
        catch (error) {
            if (error === cancelled)
                return;
            this.#state = this.signal.aborted ? "cancelled" : "failed";
            throw error;
        }
        finally {
            if (this.#state === "open")
                this.#state = "cancelled";
        }
    }
    /**
     * Makes a generator's `return` cancel the reader. The built-in `return` would queue behind the wait for the next record, so a
     * cancelled follower would keep its connection until a record arrives.
     *
     * A generator that has ended early looks like an empty topic, so using it again throws. A `next` after `return` or an
     * abort does not, because that is how a running loop learns that another part of the program has cancelled it.
     */
    watch(records) {
        const [next, finish] = [records.next.bind(records), records.return.bind(records)];
        const method = (value) => ({ value, writable: true, configurable: true });
        return Object.defineProperties(records, {
            return: method((result) => {
                (0, abort_js_1.abort)(this.#cancel, cancelled);
                return finish(result);
            }),
            next: method(() => (this.#state === "failed" ? Promise.reject(this.#reuseError("an error")) : next())),
            [Symbol.asyncIterator]: method(() => {
                if (this.#state === "cancelled")
                    throw this.#reuseError("a loop over it was left early or aborted");
                return records;
            }),
        });
    }
    #reuseError(cause) {
        return (0, errors_js_1.invalid)(`a reader cannot continue after ${cause}; ${this.#advice}`);
    }
}
exports.ReaderLifetime = ReaderLifetime;
