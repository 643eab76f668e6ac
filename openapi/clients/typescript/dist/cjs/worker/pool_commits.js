"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Saver = void 0;
// The commits of a concurrent worker, one at a time: the progress of all its windows, and the dead letters that are due.
const errors_js_1 = require("../errors.js");
const condition_js_1 = require("./condition.js");
const failures_js_1 = require("./failures.js");
const ranges_js_1 = require("./ranges.js");
/** The pause before a commit that nobody waits for. It lets one commit cover many records, and leaves time for claims. */
const delayMs = 100;
/** Each commit rewrites all ranges of a position, so one with more than so many is committed less often. */
const manyRanges = 500;
const manyRangesMs = 4_000;
/** The most letters in one transaction, and their length. */
const maxLetters = 100;
const letterChars = 256 << 10;
const charsOf = ({ forms }) => forms[0]?.json.length ?? 0;
class Saver {
    #of;
    #commits;
    #onSaved;
    #bell = new condition_js_1.Bell();
    #changed = new Set();
    /** Those whose commit cannot wait, and those who wait for it. */
    #urgent = new Set();
    #waiters = [];
    #letters = [];
    #dueChars = 0;
    #closed = false;
    #loop;
    constructor(of, commits, onSaved) {
        this.#of = of;
        this.#commits = commits;
        this.#onSaved = onSaved;
        this.#loop = this.#saveOn();
    }
    /** More letters wait than a few transactions can take. They have their records' content, so they must not pile up. */
    get isBehind() {
        return this.#dueChars > 4 * letterChars;
    }
    /** Call it when nobody waits for a commit any more. */
    async close() {
        this.#closed = true;
        this.#bell.ring();
        await this.#loop;
    }
    /** Commits a partition's progress in a moment. */
    soon(source) {
        this.#changed.add(source);
        this.#bell.ring();
    }
    /** Commits a partition's progress without a pause. */
    hurry(source) {
        this.#urgent.add(source);
        this.#bell.ring();
    }
    /** Like `hurry`, but it waits for the commit. */
    now(source) {
        this.hurry(source);
        return new Promise((resolve) => this.#waiters.push(resolve));
    }
    /** Stores the dead letter of a record. Returns false if the record is still open. */
    giveUp(source, offset, forms) {
        return new Promise((end) => {
            const letter = { source, offset, forms, end };
            this.#letters.push(letter);
            this.#dueChars += charsOf(letter);
            this.#bell.ring();
        });
    }
    async #saveOn() {
        const cannotWait = () => this.#closed || this.#urgent.size > 0 || this.#letters.length > 0;
        for (;;) {
            await this.#bell.until(() => cannotWait() || this.#changed.size > 0);
            await this.#bell.until(cannotWait, delayMs);
            if (this.#closed)
                return;
            const [urgent, waiters, letters] = [this.#urgent, this.#waiters.splice(0), this.#takeLetters()];
            this.#urgent = new Set();
            try {
                const sources = new Set(letters.map(({ source }) => source));
                await this.#saveProgress(new Set([...urgent, ...sources]));
                await Promise.all(Array.from(sources, (source) => this.#saveLetters(source, letters.filter((letter) => letter.source === source))));
            }
            catch (error) {
                this.#of.fail(error);
            }
            for (const { end } of letters)
                end(false); // unless it has ended
            for (const resolve of waiters)
                resolve();
            this.#onSaved();
        }
    }
    async #saveProgress(sources) {
        const now = performance.now();
        for (const source of this.#changed) {
            if ((source.lease.saved?.done.length ?? 0) <= manyRanges || now > source.savedAt + manyRangesMs)
                sources.add(source);
        }
        const all = Array.from(sources, (source) => ({ source, count: source.unsaved, lease: source.lease, ...source.window.progress() }));
        for (const source of sources)
            this.#changed.delete(source);
        await this.#commits.commit(all.filter((move) => !move.lease.lost && isNew(move, move.lease.saved)));
        for (const { source, count } of all) {
            if (!source.lease.lost)
                source.unsaved -= count;
            source.savedAt = now;
        }
    }
    /** Returns as many letters as one transaction can take. Servers before 0.8 do not list letters that were stored together. */
    #takeLetters() {
        const most = this.#of.maxDoneRanges === undefined ? 1 : maxLetters;
        let [count, chars] = [0, 0];
        for (const letter of this.#letters) {
            if (count === most || (count > 0 && chars + charsOf(letter) > letterChars))
                break;
            chars += charsOf(letter);
            count++;
        }
        this.#dueChars -= chars;
        return this.#letters.splice(0, count);
    }
    /**
     * Stores a partition's letters together with a commit of just their offsets. The server takes that only while none of them
     * is done, so there is never a second letter, and after any failure the letters can be tried one by one.
     */
    async #saveLetters({ lease }, letters) {
        const together = letters.length > 1 && !lease.lost && !(await this.#commits.transact([partOf(lease, letters)]).catch(() => true));
        for (const letter of letters)
            letter.end(together || (await this.#saveAlone(letter)));
    }
    async #saveAlone(letter) {
        const { lease, window } = letter.source;
        if (lease.lost)
            return false;
        try {
            if (!(await (0, failures_js_1.storeLetter)(letter.forms, (forms) => this.#commits.transact([partOf(lease, [{ ...letter, forms }])]))))
                return true;
        }
        catch (error) {
            // If the server has refused the ranges of the progress, it has no room for this one either.
            const crowded = lease.saved?.done.length === 0 && window.progress().done.length > 0;
            if (!(crowded && (0, errors_js_1.hasCode)(error, "invalid-argument")))
                throw error;
        }
        // The letter of a record that is erased is refused as fenced too. Only the position shows what has happened.
        return this.#commits.isDone(lease, letter.offset);
    }
}
exports.Saver = Saver;
const isNew = ({ nextOffset, done }, saved) => nextOffset !== saved?.nextOffset || (0, ranges_js_1.changedSince)(done, saved.done).length > 0;
/** Returns the first forms of letters, with a commit that leaves the position where it is. */
function partOf(lease, letters) {
    const done = letters.map(({ offset }) => [offset, offset]).sort(([a], [b]) => a - b);
    return { lease, nextOffset: lease.position, done, records: letters.flatMap(({ forms }) => forms.slice(0, 1)) };
}
