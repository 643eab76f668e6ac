"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Client = void 0;
// The client that programs use. It checks the arguments of each call, and delegates the work: `send` to the `Producer`, appends and
// transactions to the `Writer`, reads to reader.ts, and `work` and `transform` to worker/worker.ts.
//
// A method that passes `arguments[n]` to `checkOptions` may be used as a callback of Array.map. It then gets an index in place of
// its options, followed by the array, and must not refuse that.
// biome-ignore-all lint/complexity/noArguments: a parameter for what Array.map adds would become part of the public types
const admin_js_1 = require("./admin.js");
const errors_js_1 = require("./errors.js");
const fence_js_1 = require("./fence.js");
const generators_js_1 = require("./generators.js");
const options_js_1 = require("./options.js");
const pending_writes_js_1 = require("./pending_writes.js");
const buffer_js_1 = require("./producer/buffer.js");
const id_pool_js_1 = require("./producer/id_pool.js");
const producer_js_1 = require("./producer/producer.js");
const producer_id_js_1 = require("./producer/producer_id.js");
const reader_js_1 = require("./reader.js");
const record_js_1 = require("./record.js");
const returned_js_1 = require("./returned.js");
const server_js_1 = require("./server.js");
const slips_js_1 = require("./slips.js");
const topics_js_1 = require("./topics.js");
const transaction_js_1 = require("./transaction.js");
const worker_js_1 = require("./worker/worker.js");
/** Sends and reads records. Use one client for the whole program. `T` is the type of values; it is not checked. */
class Client extends admin_js_1.Admin {
    #server;
    #buffer;
    #producer;
    #writer;
    #pendingWrites;
    #workerParts;
    constructor(url, options = {}) {
        (0, options_js_1.checkOptions)("new Client", options);
        const server = new server_js_1.Server(url, options);
        const topics = new topics_js_1.Topics(server);
        const buffer = new buffer_js_1.SendBuffer(server, options.bufferBytes);
        const ids = new producer_id_js_1.ProducerIds(server, options.producer === undefined ? undefined : (0, slips_js_1.nameOf)("producer", options.producer));
        const producer = new producer_js_1.Producer(server, topics, buffer, ids, options);
        super(server, topics, producer);
        this.#server = server;
        this.#buffer = buffer;
        this.#producer = producer;
        this.#writer = new transaction_js_1.Writer(server, topics, new id_pool_js_1.IdPool(server, ids), new fence_js_1.NameFence(server, ids));
        this.#pendingWrites = new pending_writes_js_1.PendingWrites(buffer);
        this.#workerParts = { server, topics, writer: this.#writer, pendingWrites: this.#pendingWrites };
    }
    /**
     * Sends a record. The promise resolves when it is on disk. It is much faster to send many at the same time.
     *
     * Records with the same record key go to the same partition, and those without one are distributed round-robin. If the producer
     * has a name, records without a key go to partition 0, and without `resume` so do those with a key. The records of each
     * partition are stored in the order of the calls.
     */
    send(topic, value, options = {}) {
        try {
            (0, options_js_1.checkOptions)("send", options, arguments[3]);
            return this.#producer.send((0, slips_js_1.nameOf)("topic", topic), value, options);
        }
        catch (error) {
            return this.#producer.refuse(String(topic), error);
        }
    }
    /**
     * Waits until all writes so far have ended, and throws the first error of `send` since the last flush. An append or a
     * transaction reports its error only through its own promise.
     *
     * It does not wait for a transaction whose function is still running. In an edge function, it waits only for `send`.
     */
    flush() {
        return this.#afterOtherWrites(this.#buffer.flush());
    }
    /**
     * Flushes, and makes `send` refuse further records. With `resume`, it throws if any record has failed, or if the
     * input was shorter than in an earlier run. Other clients need not be closed. Later appends and transactions are not refused.
     */
    close() {
        return this.#afterOtherWrites(this.#producer.close());
    }
    /** Settles as `sends` does, but not before the pending appends and transactions have ended. */
    async #afterOtherWrites(sends) {
        await Promise.allSettled([sends, this.#pendingWrites.waitForRequests()]);
        return sends;
    }
    /**
     * Returns the position of the named producer in a partition, after all records sent so far. It counts only the
     * records of `send`. It claims the name, which fences the clients that have claimed it before. To continue an
     * import, prefer the option `resume`, which also notices a changed input.
     */
    async place(topic, partition = 0) {
        return this.#producer.place((0, slips_js_1.nameOf)("topic", topic), partition);
    }
    /**
     * Stores one record. A later call with the same idempotency key, also by another process, stores nothing and returns
     * a duplicate.
     */
    append(topic, value, options = {}) {
        return this.#pendingWrites.track(() => {
            (0, options_js_1.checkOptions)("append", options, arguments[3]);
            return this.#writer.append((0, record_js_1.encode)((0, slips_js_1.nameOf)("topic", topic), value, options), options.idempotencyKey);
        });
    }
    /**
     * Stores JSON values with one request, and leaves out those whose idempotency keys the topic knows. If such a value
     * differs from the stored record, the call fails with "key-reused", but the other values are stored. Unlike `append`, it is
     * not fenced when another client claims the producer's name.
     */
    appendEach(topic, values, options) {
        return this.#pendingWrites.track(() => {
            (0, options_js_1.checkOptions)("appendEach", options);
            return this.#writer.appendEach(topic, values, options);
        });
    }
    /**
     * Stores what `fill` sends, all or nothing, unless it throws. Returns where the records are, in their order. The topics
     * must exist, because a transaction creates none.
     */
    transaction(fill, options = {}) {
        const idempotencyKey = options?.idempotencyKey;
        const collectRecords = () => {
            (0, options_js_1.checkOptions)("transaction", options);
            return (0, transaction_js_1.collect)(fill, "the transaction's function", idempotencyKey ? "keyed transaction" : undefined);
        };
        return this.#pendingWrites.trackTransaction(collectRecords, ({ records }) => this.#writer.transact(records, { deadline: this.#server.deadline(), idempotencyKey }));
    }
    /**
     * Reads a partition until it has caught up, so it also gets records that arrive meanwhile. Throws "position-lost" if
     * the topic is created again in the meantime, or a restore undoes records that were read.
     */
    read(topic, options = {}) {
        (0, options_js_1.checkOptions)("read", options, arguments[2]);
        return (0, reader_js_1.readPartition)(this.#server, topic, options);
    }
    /**
     * Reads all partitions, each in order, until it has caught up, so it also gets records that arrive meanwhile. With
     * `follow`, it waits for more until the topic is closed. After a `break` or an error, continue with a new reader at its `cursor`.
     */
    readTopic(topic, options = {}) {
        (0, options_js_1.checkOptions)("readTopic", options, arguments[2]);
        return (0, reader_js_1.readTopic)(this.#server, topic, options);
    }
    /**
     * Calls `handler` for each record that the consumer has not done yet, until the `signal`, or else Ctrl-C, or the end
     * of a closed topic. A record is done when the handler returns, and is committed once this client's writes so far have
     * ended. If the handler throws or returns an error, it is called again later, and the partition waits, or with
     * `concurrency` only the record's key. After a crash, the last records may come again.
     * If the handler keeps failing because its producer is fenced or has stopped, this rejects with the handler's error.
     */
    async work(topic, consumer, handler, options = {}) {
        (0, options_js_1.checkOptions)("work", options);
        checkHandler(handler);
        const subject = `the handler of ${consumer}`;
        const handle = async (record) => {
            const promises = (0, returned_js_1.checkReturned)(await handler(record), subject);
            if (promises)
                await promises;
            return [];
        };
        return (0, worker_js_1.runWorkers)({ ...this.#workerParts, topic, consumer, transforms: false }, handle, options);
    }
    /** Like `work`, but what the handler sends with its transaction is stored with the commit: exactly once. */
    async transform(topic, consumer, handler, options = {}) {
        (0, options_js_1.checkOptions)("transform", options);
        checkHandler(handler);
        const subject = `the handler of ${consumer}`;
        // A handler without the parameter `tx` cannot send, so if it returns a value, its author probably expects that to be stored. A
        // handler that takes `tx` may return anything, because it may send only rarely, as a filter does.
        let cannotSend = (0, returned_js_1.lacksTransaction)(handler);
        const handle = async (record) => {
            const { records, returned } = await (0, transaction_js_1.collect)((tx) => handler(record, tx), subject, "transform");
            if (records.length > 0)
                cannotSend = false; // a wrapper may hide the parameter
            if (cannotSend)
                (0, returned_js_1.refuseReturnedResult)(returned, subject);
            return records;
        };
        return (0, worker_js_1.runWorkers)({ ...this.#workerParts, topic, consumer, transforms: true }, handle, options);
    }
}
exports.Client = Client;
/**
 * Refuses a handler that cannot work. With a value that is no function, every record would fail and become a dead letter. With a
 * generator function, every record would count as done without any work.
 */
function checkHandler(handler) {
    if (typeof handler !== "function")
        throw (0, errors_js_1.invalid)(`the handler must be a function, not ${typeof handler}`);
    (0, generators_js_1.refuseGeneratorFunction)(handler, "the handler");
}
