"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ProducerIds = exports.RestoreDetector = exports.newIdCodes = exports.collisionCodes = exports.initialPosition = void 0;
// The producer ids under which a client sends its batches: how it gets them, and when it must replace them.
//
// A "claim" is the request that gets an id. A producer without a name gets a new id from each claim. A named producer always gets
// the name's id with a new epoch, which fences earlier runs, and learns how far those runs have got in each partition.
//
// A "copy" of the program is another process with the same memory, as when a snapshot of a virtual machine is restored twice.
// Copies have the same producer id, so their sequence numbers collide.
const server_js_1 = require("../server.js");
const deadline_js_1 = require("../transport/deadline.js");
exports.initialPosition = { nextSeq: 0, lastOffset: null };
/** These refusals mean that a copy of the program has used the producer id. */
exports.collisionCodes = ["sequence-reused", "sequence-overlap", "producer-fenced"];
/** After these refusals, a producer without a name can continue under a new id. */
exports.newIdCodes = [...exports.collisionCodes, "out-of-order-sequence", "unknown-producer-id", "producer-expired"];
/**
 * The program may have been restored from a snapshot if it was idle for `longIdleMs`, or if its wall clock and its monotonic
 * clock have drifted apart by `clockJumpMs`.
 */
const longIdleMs = 300_000;
const clockJumpMs = 1_000;
/** Watches the clocks for signs that the program has been restored from a snapshot. */
class RestoreDetector {
    #last = { wall: Date.now(), steady: performance.now() };
    /** Tells whether there may have been a restore since the last call. */
    check() {
        const [last, now] = [this.#last, { wall: Date.now(), steady: performance.now() }];
        this.#last = now;
        const idleMs = now.steady - last.steady;
        return idleMs > longIdleMs || Math.abs(now.wall - last.wall - idleMs) > clockJumpMs;
    }
}
exports.RestoreDetector = RestoreDetector;
/** Provides the producer id that a client's partition senders start with. */
class ProducerIds {
    name;
    /**
     * True once the client has discarded a `PartitionSender`, or those of a whole topic. They may have stored records since the
     * claim, so the positions that the claim has returned may be out of date.
     */
    positionsAreStale = false;
    /** The id and epoch that the claim of the name has returned; undefined until then. */
    namedId;
    #server;
    /** The request for the current id, which may have completed. It is undefined if the next sender must request a new id. */
    #claim;
    /** How often the client has seen signs of a copy of the program. */
    #copies = 0;
    #restores = new RestoreDetector();
    constructor(server, name) {
        this.#server = server;
        this.name = name;
    }
    /** Returns the id for a sender that has none. It requests one from the server if necessary. */
    async current(deadline = this.#server.deadline()) {
        const [claim, copies] = [this.#startClaim(), this.#copies];
        const { pid, epoch } = await claim.wait(deadline);
        return { pid, epoch, claim, copies };
    }
    /**
     * The `IdPool` calls this to offer an unused id, which saves a request. Returns true if the partition senders now use that id.
     * Returns false if the producer has a name, already has an id, or is requesting one.
     */
    offer(id) {
        if (this.#claim || this.name !== undefined)
            return false;
        this.#claim = new deadline_js_1.SharedRequest(() => Promise.resolve(id));
        return true;
    }
    /** Claims the name, unless that has been done, and returns its position in each partition at the time of the claim. */
    async claimedPositions() {
        return (await this.#startClaim().wait(this.#server.deadline())).partitions ?? [];
    }
    /** Returns where the sequence of a new sender begins. */
    async startPosition(topic, partition, deadline = this.#server.deadline()) {
        if (this.name === undefined)
            return exports.initialPosition;
        let producer = await this.#startClaim().wait(deadline);
        if (this.positionsAreStale) {
            producer = await this.#server.call("GET", (0, server_js_1.path)("producers", this.name), { expectsField: "pid", deadline });
        }
        const state = producer.partitions?.find((p) => p.topic === topic && p.partition === partition);
        return state ? { nextSeq: state.nextSeq, lastOffset: state.lastOffset } : exports.initialPosition;
    }
    /**
     * Makes sure that `current` never again returns an id that a sender has discarded. If the sender got it back, its sequence
     * would restart at 0. The server would then mistake a record that equals the sender's first one for a retry, and not store it.
     */
    discard({ claim }) {
        if (this.#claim === claim)
            this.#claim = undefined;
    }
    /**
     * Tells whether a new batch may be sent under an id.
     *
     * Programs that are restored from one snapshot have the same id and sequence numbers. If two of them send an equal record, the
     * server stores only the first, and responds "duplicate" to the second. That response does not prove that another program
     * exists, because a proxy that repeats a request causes it too. So after a possible restore, every sender gets a new id before
     * it sends.
     */
    isOwn(producerId) {
        this.checkForRestore();
        return producerId?.copies === this.#copies;
    }
    checkForRestore() {
        if (this.#restores.check())
            this.noteCopy();
    }
    /** Notes that a copy of the program may have every id that was claimed so far. No sender may use those ids from now on. */
    noteCopy() {
        if (this.name !== undefined)
            return; // a name has only one id
        this.#copies++;
        this.#claim = undefined;
    }
    /** Returns the request for the current id, and starts one if there is none. For a named producer, that claims the name. */
    #startClaim() {
        if (!this.#claim) {
            const [method, url] = this.name === undefined ? ["POST", "/producers"] : ["PUT", (0, server_js_1.path)("producers", this.name)];
            // The preference "random-id" asks for an id that is chosen at random. Otherwise a server that has restarted on an empty disk
            // could issue an id that a running program still uses.
            const request = { expectsField: "pid", prefer: "random-id" };
            this.#claim = new deadline_js_1.SharedRequest((deadline) => this.#server.call(method, url, { ...request, deadline }));
            this.#claim.result.then(({ pid, epoch }) => {
                if (this.name !== undefined)
                    this.namedId = { pid, epoch };
            }, () => {
                this.#claim = undefined;
            });
        }
        return this.#claim;
    }
}
exports.ProducerIds = ProducerIds;
