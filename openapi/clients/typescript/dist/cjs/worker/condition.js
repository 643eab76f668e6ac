"use strict";
// Waiting for a state that other tasks change.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Condition = void 0;
class Condition {
    #waiters = new Set();
    /** Wakes those whose conditions hold now. */
    notify() {
        for (const { isReady, wake } of this.#waiters)
            if (isReady())
                wake();
    }
    /** Waits until the condition has held at a ring, but at most for `ms`. */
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
