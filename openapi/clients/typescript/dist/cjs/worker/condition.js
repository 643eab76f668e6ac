"use strict";
// A condition variable for async functions: they wait until a predicate holds, and code that changes the state calls `notify`.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Condition = void 0;
class Condition {
    #waiters = new Set();
    /** Wakes the waiters whose predicates hold now. */
    notify() {
        for (const { isReady, wake } of this.#waiters)
            if (isReady())
                wake();
    }
    /** Returns at once if `isReady` holds. Otherwise it waits until `isReady` holds at a call of `notify`, but at most for `ms`. */
    async waitUntil(isReady, ms = Infinity) {
        if (isReady())
            return;
        await new Promise((resolve) => {
            const wake = () => {
                this.#waiters.delete(waiter);
                clearTimeout(timer);
                resolve();
            };
            const waiter = { isReady, wake };
            const timer = ms === Infinity ? undefined : setTimeout(wake, ms);
            this.#waiters.add(waiter);
        });
    }
}
exports.Condition = Condition;
