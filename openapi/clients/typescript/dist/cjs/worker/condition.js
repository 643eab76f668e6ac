"use strict";
// Waiting for a state that other tasks change.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Bell = void 0;
class Bell {
    #sleepers = new Set();
    /** Wakes those whose conditions hold now. */
    ring() {
        for (const { condition, wake } of this.#sleepers)
            if (condition())
                wake();
    }
    /** Waits until the condition has held at a ring, but at most for `ms`. */
    async until(condition, ms = Infinity) {
        if (condition())
            return;
        await new Promise((resolve) => {
            const wake = () => {
                this.#sleepers.delete(sleeper);
                clearTimeout(timer);
                resolve();
            };
            const sleeper = { condition, wake };
            const timer = ms === Infinity ? undefined : setTimeout(wake, ms);
            this.#sleepers.add(sleeper);
        });
    }
}
exports.Bell = Bell;
