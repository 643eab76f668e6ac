"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Resumer = void 0;
// Lets a named producer be given its whole input again, and store only what earlier runs have not.
//
// In each partition, the first records of the input are skipped, as many as the server has stored under the name. All
// records go into a running checksum, which each batch saves in its bookmark. The next run compares that checksum with
// its own at the last skipped record, so nothing is sent to a partition whose input has changed.
const bookmark_js_1 = require("./bookmark.js");
const errors_js_1 = require("./errors.js");
const process_js_1 = require("./process.js");
const record_js_1 = require("./record.js");
const server_js_1 = require("./server.js");
const unchecked = 'resume: "unchecked"';
/** Routes the records of one run, and decides which of them are stored already. */
class Resumer {
    #server;
    #ids;
    #name;
    #checked;
    /** By topic, including those of earlier runs only. */
    #partitions = new Map();
    #topics = new Map();
    #loading;
    #serverHasBookmarks = false;
    #mismatch;
    #stopListening = () => { };
    constructor(server, ids, name, checked) {
        this.#server = server;
        this.#ids = ids;
        this.#name = name;
        this.#checked = checked;
    }
    /** Learns, once, what earlier runs have stored. Throws "unsupported" if that is to be checked, but cannot be. */
    load() {
        this.#loading ??= this.#load();
        return this.#loading;
    }
    /** Returns the shape that a topic had at its first record, or undefined if it has had none. */
    peek(topic) {
        return this.#topics.get(topic)?.shape;
    }
    /** Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip. */
    forgetTopic(topic) {
        this.#topics.delete(topic);
        this.#partitions.delete(topic);
    }
    /**
     * Takes the next record of the input, after `load`. For a new record, it sets the partition and the bookmark, and
     * returns undefined. Any other record must not be sent, and gets its outcome.
     */
    accept(record, shape) {
        if (this.#mismatch)
            return this.#mismatch;
        const topic = this.#topics.get(record.topic) ?? this.#openTopic(record.topic, shape);
        const number = this.#choosePartition(topic, record);
        const partition = topic.partitions.get(number) ?? this.#addPartition(record.topic, number, 0);
        partition.checksum = (0, bookmark_js_1.addToChecksum)(partition.checksum, record.json);
        partition.seen++;
        if (partition.seen > partition.stored) {
            record.partition = number;
            if (this.#serverHasBookmarks)
                record.bookmark = (0, bookmark_js_1.formatBookmark)(topic.routing, partition.checksum);
            return undefined;
        }
        const mustCompare = this.#checked && partition.seen === partition.stored;
        if (mustCompare && partition.checksum !== partition.bookmark?.checksum) {
            this.cancelExitWarning();
            this.#mismatch = changedInput(this.#describe(partition));
            return this.#mismatch;
        }
        return { partition: number, offset: null, duplicate: true };
    }
    /** Throws if the input has ended before the last stored record, in one topic or in any. */
    async checkComplete(topic) {
        await this.load(); // after an empty input, nothing has asked the server yet
        const error = this.#shortInput(topic);
        if (error)
            throw error;
    }
    /** Call it when the program has been told how its import has ended. */
    cancelExitWarning() {
        this.#stopListening();
    }
    #shortInput(topic) {
        for (const [name, partitions] of this.#partitions) {
            if (topic !== undefined && topic !== name)
                continue;
            const short = [...partitions.values()].find(({ seen, stored }) => seen < stored);
            if (short)
                return endedEarly(short.seen, this.#describe(short));
        }
        return undefined;
    }
    async #load() {
        // The claim comes first: it fences earlier runs, so their bookmarks no longer change.
        const states = await this.#ids.claimedPlaces();
        const items = new Map((await this.#fetchBookmarks()).map((item) => [`${item.topic}/${item.partition}`, item]));
        for (const state of states) {
            const item = items.get(`${state.topic}/${state.partition}`);
            const partition = this.#addPartition(state.topic, state.partition, state.nextSeq);
            partition.bookmark = item && (0, bookmark_js_1.parseBookmark)(item.bookmark);
            const reason = this.#checked && whyUncheckable(partition, item);
            if (reason)
                throw uncheckable(`${this.#describe(partition)} ${reason}`);
        }
        // A program that never calls close() would otherwise skip all of a shorter, different input in silence.
        this.#stopListening = (0, process_js_1.onExit)(() => {
            const error = this.#shortInput();
            if (error)
                console.warn(`oncelog: the program has ended without close(), and ${error.message}`);
        });
    }
    async #fetchBookmarks() {
        const url = (0, server_js_1.path)("producers", this.#name, "bookmarks");
        const request = { member: "items", deadline: this.#server.deadline() };
        try {
            const { items } = await this.#server.call("GET", url, request);
            this.#serverHasBookmarks = true;
            return items;
        }
        catch (error) {
            if (!(0, errors_js_1.hasAnyCode)(error, ["not-found", "unsupported"]))
                throw error;
            if (this.#checked)
                throw uncheckable("the server does not store bookmarks, which needs oncelog 0.12 or newer");
            return [];
        }
    }
    #partitionsOf(topic) {
        const partitions = this.#partitions.get(topic) ?? new Map();
        this.#partitions.set(topic, partitions);
        return partitions;
    }
    #addPartition(topic, number, stored) {
        const partition = { topic, number, stored, seen: 0, checksum: 0 };
        this.#partitionsOf(topic).set(number, partition);
        return partition;
    }
    /** Fixes a topic's routing for the rest of the run. */
    #openTopic(name, shape) {
        const partitions = this.#partitionsOf(name);
        const routing = this.#chooseRouting([...partitions.values()], shape);
        const topic = { shape, routing, partitions, hasWarned: false };
        this.#topics.set(name, topic);
        return topic;
    }
    /** Routes as earlier runs did. A record that went to another partition now would be stored a second time. */
    #chooseRouting(partitions, shape) {
        const recorded = partitions.flatMap(({ bookmark }) => bookmark?.routing ?? []);
        const [widest] = recorded.sort((a, b) => b.hashOver - a.hashOver); // if they disagree, hashing wins, as in Go
        if (widest)
            return widest;
        // Records without a recorded routing come from a run that sent all keys to partition 0: one without resume, or
        // one on a server that cannot record the routing. Records in other partitions were sent there explicitly.
        const staysInFirst = partitions.some(({ stored }) => stored > 0) || !this.#serverHasBookmarks;
        return { hashOver: staysInFirst ? 1 : shape.partitions, defaultPartition: 0 };
    }
    #choosePartition(topic, record) {
        const { hashOver, defaultPartition } = topic.routing;
        if (record.partition !== undefined)
            return record.partition;
        if (record.key === undefined)
            return defaultPartition;
        if (hashOver < topic.shape.partitions && !topic.hasWarned) {
            topic.hasWarned = true;
            console.warn(`${record.topic}: the producer "${this.#name}" sends keys to only ${hashOver} of the ` +
                `${topic.shape.partitions} partitions, so that all runs route alike`);
        }
        return hashOver > 1 ? (0, record_js_1.partitionOf)(record.key, hashOver) : defaultPartition;
    }
    #describe({ topic, number, stored }) {
        const where = `partition ${number} of topic "${topic}"`;
        return `the ${stored} records that the producer "${this.#name}" has stored in ${where}`;
    }
}
exports.Resumer = Resumer;
function whyUncheckable({ stored, bookmark }, item) {
    if (stored === 0)
        return undefined;
    if (!item)
        return "have no bookmark, because they were stored without resume, or by oncelog 0.11 or older";
    if (item.nextSeq !== stored) {
        return "have a stale bookmark, because the last of them were stored without resume, or by an older client";
    }
    if (bookmark?.checksum === undefined) {
        return `have the bookmark ${JSON.stringify(item.bookmark)}, which another kind of client has written`;
    }
    return undefined;
}
function refusal(code, detail) {
    return new errors_js_1.OncelogError({ code, detail, outcome: "not-applied", retryable: false });
}
function uncheckable(reason) {
    return refusal("unsupported", `the input cannot be checked: ${reason}; ` +
        `if you are sure that each run has the same input, use ${unchecked} to skip stored records by their count`);
}
function changedInput(stored) {
    return refusal("sequence-reused", `the input differs from ${stored}; it may be another file, have a changed line or new timestamps, ` +
        "or come from several concurrent tasks that send to one partition; use a new producer name for a different " +
        `input, or ${unchecked} for one that was corrected in place, with the same keys in the same order`);
}
function endedEarly(seen, stored) {
    return refusal("sequence-overlap", `the input ended too early: it had ${seen} of ${stored}, so they were skipped without being compared; ` +
        "send the whole input, or use a new producer name for a different one");
}
