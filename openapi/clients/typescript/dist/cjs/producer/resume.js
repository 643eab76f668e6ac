"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.RecordSkipper = void 0;
// Implements `resume`: each run of a named producer sends its whole input, and only what earlier runs have not stored is stored.
//
// In each partition, the first records of the input are skipped, as many as the server has stored under the name. All records go
// into a running checksum, which each batch saves in its bookmark. The next run compares that checksum with its own at the last
// skipped record, so nothing is sent to a partition whose input has changed.
//
// A "bookmark" is a short text that the server stores for the producer in each partition (bookmark.ts). It also records the
// "routing", which is the rule that maps keys to partitions, because all runs must send a key to the same partition.
const errors_js_1 = require("../errors.js");
const record_js_1 = require("../record.js");
const process_js_1 = require("../runtime/process.js");
const server_js_1 = require("../server.js");
const bookmark_js_1 = require("./bookmark.js");
const unchecked = 'resume: "unchecked"';
const newNameAdvice = "a new producer name stores every record again, so use one only for a different input";
/** Routes the records of one run, and decides which of them are stored already. */
class RecordSkipper {
    #server;
    #ids;
    #name;
    /** False with `resume: "unchecked"`, which skips records by their count, without comparing checksums. */
    #checked;
    /** The partitions by topic and number. This includes topics that only earlier runs have sent to. */
    #partitions = new Map();
    #topics = new Map();
    #loading;
    /** The error that has stopped the run, because the input differs from the stored records or cannot be checked against them. */
    #mismatch;
    #hasInput = false;
    #hasWarnedOfUnreached = false;
    #stopListening = () => { };
    constructor(server, ids, name, checked) {
        this.#server = server;
        this.#ids = ids;
        this.#name = name;
        this.#checked = checked;
    }
    /** Fetches what earlier runs have stored, only once. */
    load() {
        this.#loading ??= this.#load();
        return this.#loading;
    }
    /** Returns the metadata that a topic had at this run's first record for it, or undefined before that record. */
    peek(topic) {
        return this.#topics.get(topic)?.metadata;
    }
    /** Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip. */
    forgetTopic(topic) {
        this.#topics.delete(topic);
        this.#partitions.delete(topic);
    }
    /**
     * Takes the next record of the input. Call `load` first. For a new record, it sets the partition and the bookmark, and returns
     * undefined. Any other record must not be sent. The result is then an acknowledgement if an earlier run has stored the record, or
     * else an error.
     */
    accept(record, metadata) {
        if (this.#mismatch)
            return this.#mismatch;
        const topic = this.#topics.get(record.topic) ?? this.#openTopic(record.topic, metadata);
        this.#hasInput = true;
        if (topic.uncheckable)
            return this.#stop(uncheckable(`${this.#describe(topic.uncheckable)} ${topic.uncheckable.whyUncheckable}`));
        const isRoutedByKey = record.partition === undefined && record.key !== undefined;
        if (isRoutedByKey && topic.unexplained)
            return this.#stop(unknownRouting(this.#describe(topic.unexplained)));
        const number = this.#choosePartition(topic, record);
        const partition = topic.partitions.get(number) ?? this.#addPartition(record.topic, number, 0);
        partition.checksum = (0, bookmark_js_1.addToChecksum)(partition.checksum, record.json);
        partition.seen++;
        if (partition.seen > partition.stored) {
            record.partition = number;
            record.bookmark = (0, bookmark_js_1.formatBookmark)(topic.routing, partition.checksum);
            return undefined;
        }
        const mustCompare = this.#checked && partition.seen === partition.stored;
        if (mustCompare && partition.checksum !== partition.bookmark?.checksum)
            return this.#stop(changedInput(this.#describe(partition)));
        return { partition: number, offset: null, duplicate: true, uncompared: false };
    }
    /** Refuses this record and all later ones. */
    #stop(error) {
        this.cancelExitWarning();
        this.#mismatch = error;
        return error;
    }
    /**
     * Adds advice to the server's refusal of a batch, if the topic lacks a partition that the producer's keys need. That happens if
     * another program creates the topic with fewer partitions than this client expected the server to create. The client cannot
     * reroute the keys instead, because that would store records twice.
     */
    explain(topic, partition, error) {
        const needed = this.#topics.get(topic)?.routing.hashOver ?? 0;
        if (!(error instanceof errors_js_1.OncelogError) || !error.problem || error.code !== "unknown-partition" || partition >= needed)
            return error;
        const detail = `${error.problem.detail}; the producer "${this.#name}" spreads its keys over ${needed} partitions, ` +
            `so add partitions to topic "${topic}" until it has that many, and run the import again`;
        return new errors_js_1.OncelogError({ ...error.problem, detail, outcome: error.outcome }, error.status, error.problem);
    }
    /** Throws if the input has ended too early, in one topic or in any. */
    async checkComplete(topic) {
        await this.load(); // after an empty input, nothing has asked the server yet
        const error = this.#shortInput(topic);
        if (error)
            throw error;
        if (topic === undefined)
            this.#warnOfUnreachedPartitions();
    }
    /** Cancels the warning about an incomplete input at exit. Call it once the program has been told how its import has ended. */
    cancelExitWarning() {
        this.#stopListening();
    }
    #allPartitions(topic) {
        const all = [...this.#partitions.values()].flatMap((partitions) => [...partitions.values()]);
        return all.filter((partition) => topic === undefined || partition.topic === topic);
    }
    /**
     * Returns an error if the input has ended too early, which means one of these:
     *
     * - It was empty.
     * - It stopped within a partition's stored records, which were therefore skipped without a comparison.
     * - It had nothing new, and only a part of what one earlier run has stored.
     *
     * Any other partition that the input has not reached is no error. Its records may come from one mistaken run under the same
     * name, which must not make the import fail forever.
     */
    #shortInput(topic) {
        const partitions = this.#allPartitions(topic);
        const reached = partitions.filter(({ seen }) => seen > 0);
        const isEmpty = topic === undefined ? !this.#hasInput : reached.length === 0;
        const hasNewRecords = reached.some(({ seen, stored }) => seen > stored);
        // If the input had nothing new, it repeats the runs that wrote to the partitions it has reached. An epoch identifies a run.
        const repeatedRuns = new Set(hasNewRecords ? [] : reached.map(({ epoch }) => epoch));
        const short = partitions.find(({ seen, stored, epoch }) => seen < stored && (seen > 0 || isEmpty || repeatedRuns.has(epoch)));
        return short && endedEarly(short.seen, this.#describe(short));
    }
    #warnOfUnreachedPartitions() {
        const [first, ...rest] = this.#allPartitions().filter(({ seen, stored }) => seen === 0 && stored > 0);
        if (!first || this.#hasWarnedOfUnreached)
            return;
        this.#hasWarnedOfUnreached = true;
        const others = rest.length > 0 ? `, nor those in ${rest.length} more` : "";
        console.warn(`the whole input is stored, but it had none of ${this.#describe(first)}${others}; another input may have used the same name`);
    }
    /**
     * Claims the producer's name, and fetches the record count and the bookmark of each partition.
     *
     * Each request here gets a new deadline. If a pause of the program had used up the records' deadlines, one lost response would
     * otherwise end the import.
     */
    async #load() {
        // The claim comes first: it fences earlier runs, so their bookmarks no longer change.
        const states = await this.#ids.claimedPositions();
        const items = new Map((await this.#fetchBookmarks()).map((item) => [`${item.topic}/${item.partition}`, item]));
        for (const state of states) {
            const item = items.get(`${state.topic}/${state.partition}`);
            const partition = this.#addPartition(state.topic, state.partition, state.nextSeq);
            partition.bookmark = item && (0, bookmark_js_1.parseBookmark)(item.bookmark);
            partition.epoch = state.epoch;
            partition.whyUncheckable = whyUncheckable(partition, item);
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
        const request = { expectsField: "items", deadline: this.#server.deadline() };
        return (await this.#server.call("GET", url, request)).items;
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
    /** Chooses a topic's routing, which then holds for the rest of the run. */
    #openTopic(name, metadata) {
        const partitions = this.#partitionsOf(name);
        const earlier = [...partitions.values()];
        const routing = this.#chooseRouting(earlier, metadata);
        const uncheckable = this.#checked ? earlier.find(({ whyUncheckable }) => whyUncheckable) : undefined;
        // The default routing sends all keys to partition 0. Records without a bookmark in another partition suggest that an earlier
        // run has spread its keys instead. A bookmark with the default routing does not rule that out, because a run that had to assume
        // that routing writes such a bookmark too.
        const isDefault = routing.hashOver === 1 && routing.defaultPartition === 0;
        const unexplained = isDefault ? earlier.find(({ number, stored, bookmark }) => number > 0 && stored > 0 && !bookmark) : undefined;
        const topic = { metadata, routing, partitions, unexplained, uncheckable, hasWarned: false };
        this.#topics.set(name, topic);
        return topic;
    }
    /** Routes as earlier runs did. A record that went to another partition now would be stored a second time. */
    #chooseRouting(partitions, metadata) {
        const recorded = partitions.flatMap(({ bookmark }) => bookmark?.routing ?? []);
        // If the bookmarks disagree, the one that hashes keys over the most partitions wins, as in the Go client.
        const [widest] = recorded.sort((a, b) => b.hashOver - a.hashOver);
        if (widest)
            return widest;
        // No bookmark tells the routing. Any stored records are then assumed to come from a run without `resume`, which sends all keys
        // to partition 0.
        const staysInFirst = partitions.some(({ stored }) => stored > 0);
        return { hashOver: staysInFirst ? 1 : metadata.partitions, defaultPartition: 0 };
    }
    #choosePartition(topic, record) {
        const { hashOver, defaultPartition } = topic.routing;
        if (record.partition !== undefined)
            return record.partition;
        if (record.key === undefined)
            return defaultPartition;
        if (hashOver < topic.metadata.partitions && !topic.hasWarned) {
            topic.hasWarned = true;
            console.warn(`${record.topic}: the producer "${this.#name}" sends keys to only ${hashOver} of the ` +
                `${topic.metadata.partitions} partitions, so that all runs route alike`);
        }
        return hashOver > 1 ? (0, record_js_1.partitionOf)(record.key, hashOver) : defaultPartition;
    }
    #describe({ topic, number, stored }) {
        const where = `partition ${number} of topic "${topic}"`;
        return `the ${stored} records that the producer "${this.#name}" has stored in ${where}`;
    }
}
exports.RecordSkipper = RecordSkipper;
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
function unknownRouting(stored) {
    return refusal("unsupported", `a record with a key could be stored twice, because no bookmark says how keys were routed for ${stored}; ` +
        "continue the import with the client that began it, or give each record the partition that it had then");
}
function changedInput(stored) {
    return refusal("sequence-reused", `the input differs from ${stored}; it may be another file, have a changed line or new timestamps, ` +
        `or come from several concurrent tasks that send to one partition; use ${unchecked} for an input that was ` +
        `corrected in place, with the same keys in the same order; ${newNameAdvice}`);
}
function endedEarly(seen, stored) {
    const uncompared = seen > 0 ? ", so they were skipped without being compared" : "";
    return refusal("sequence-overlap", `the input ended too early: it had ${seen} of ${stored}${uncompared}; send the whole input; ${newNameAdvice}`);
}
