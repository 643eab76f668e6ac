"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.runWorkers = runWorkers;
// Starts the workers of `work` and `transform`. A worker calls a handler for each record of a consumer, and commits what is done.
const errors_js_1 = require("../errors.js");
const limits_js_1 = require("../limits.js");
const options_js_1 = require("../options.js");
const reader_js_1 = require("../reader.js");
const abort_js_1 = require("../runtime/abort.js");
const process_js_1 = require("../runtime/process.js");
const server_js_1 = require("../server.js");
const slips_js_1 = require("../slips.js");
const claim_policy_js_1 = require("./claim_policy.js");
const dead_letters_js_1 = require("./dead_letters.js");
const job_js_1 = require("./job.js");
const names_js_1 = require("./names.js");
const page_limits_js_1 = require("./page_limits.js");
const pool_js_1 = require("./pool.js");
const program_js_1 = require("./program.js");
const serial_js_1 = require("./serial.js");
const maxConcurrency = 256;
/** Runs workers until they are stopped, have finished a closed topic, or fail permanently. */
async function runWorkers(target, handle, options) {
    const { concurrency = 1, workers = 1, maxAttempts = 10, deadLetterTopic, signal } = options;
    const [topic, consumer] = [(0, slips_js_1.nameOf)("topic", target.topic), (0, slips_js_1.nameOf)("consumer", target.consumer)];
    const leaseMs = (0, slips_js_1.numberOption)("leaseMs", options.leaseMs ?? undefined, 30_000);
    const retryDelayMs = (0, slips_js_1.numberOption)("retryDelayMs", options.retryDelayMs, 1_000); // null counts as 0
    const maxRecords = (0, slips_js_1.numberOption)("maxRecords", options.maxRecords ?? undefined, 1_000);
    // With "" or null from a variable that is not set, all replicas would have one name, and each start would end the others' leases.
    const member = String(options.member ?? "") || undefined;
    if (!(workers >= 1 && maxAttempts >= 1))
        throw (0, errors_js_1.invalid)("workers and maxAttempts must be at least 1");
    if (maxRecords < 1)
        throw (0, errors_js_1.invalid)(`maxRecords must be at least 1, but is ${maxRecords}`);
    checkConcurrency(concurrency, workers, target.transforms);
    if (deadLetterTopic === topic)
        throw (0, errors_js_1.invalid)("the dead-letter topic must differ from the topic that the worker reads");
    const halt = new AbortController();
    const errors = [];
    const job = {
        ...target,
        topic,
        consumer,
        handle,
        options: (0, options_js_1.copyOptions)(options, job_js_1.retainedOptions),
        maxRecords,
        retryDelayMs,
        pageLimits: new page_limits_js_1.PageLimits(),
        writeTimes: new claim_policy_js_1.WriteTimes(),
        program: new program_js_1.Program(),
        claim: { from: (0, reader_js_1.startText)(options.from), ttlMs: leaseMs, ...(options.raw || deadLetterTopic ? { values: "both" } : {}) },
        stop: halt.signal,
        halt: () => halt.abort(),
        fail(error) {
            errors.push(error);
            halt.abort();
        },
        onTrimmed: options.onTrimmed ??
            ((partition, n) => console.warn(`${topic}, partition ${partition}: retention has deleted ${n} records before ${consumer} got them`)),
        onLeaseLost: options.onLeaseLost ??
            ((partition, { message }) => console.warn(`${topic}, partition ${partition}: a commit was not confirmed, so records may come again: ${message}`)),
    };
    const work = async () => {
        await prepare(job, target.transforms);
        if (member)
            await (0, names_js_1.releaseEarlierLeases)(job, member);
        const newDispatcher = (name) => (concurrency > 1 ? new pool_js_1.PoolDispatcher(job, name, concurrency) : new serial_js_1.SerialDispatcher(job, name));
        const running = (0, names_js_1.workerNames)(member, workers).map((name) => newDispatcher(name).run());
        await Promise.all(running);
        if (errors.length > 0)
            throw errors[0];
    };
    if (!signal)
        return (0, process_js_1.untilInterrupt)(work, job.halt);
    const unlisten = (0, abort_js_1.onAbort)(signal, job.halt);
    return work().finally(unlisten);
}
function checkConcurrency(concurrency, workers, transforms) {
    if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > maxConcurrency) {
        throw (0, errors_js_1.invalid)(`concurrency must be a whole number from 1 to ${maxConcurrency}`);
    }
    if (concurrency === 1)
        return;
    if (transforms)
        throw (0, errors_js_1.invalid)("transform cannot take concurrency, because it commits its results in order; use workers");
    if (workers > 1)
        throw (0, errors_js_1.invalid)("concurrency cannot be combined with several workers; it already covers all partitions");
}
/** Fetches the server's capabilities and checks the dead-letter topic, before the workers' first claim. */
async function prepare(job, transforms) {
    const { server, claim, stop } = job;
    const { deadLetterTopic } = job.options;
    try {
        if (deadLetterTopic !== undefined)
            await (0, dead_letters_js_1.checkDeadLetterTopic)(server, deadLetterTopic, stop);
        const limits = await (0, limits_js_1.fetchLimits)(server, Infinity, stop);
        // `untilClosed` ends a claim's wait once a closed topic is consumed. It also makes the server split up a crashed worker's
        // partitions, so a gateway needs it too, although it cannot close topics.
        claim.untilClosed = true;
        job.onGateway = limits.isGateway;
        job.takesPositions = limits.takesPositions;
        job.maxDoneRanges = limits.maxDoneRanges;
        await warnOfIdleWorkers(job, transforms);
    }
    catch (error) {
        if (!stop.aborted)
            throw error;
    }
}
async function warnOfIdleWorkers({ server, topic, stop, options: { workers = 1 } }, transforms) {
    if (workers <= 1)
        return;
    const request = { expectsField: "partitions", deadline: Infinity, signal: stop };
    const described = await server.call("GET", (0, server_js_1.path)("topics", topic), request).catch(() => { }); // the claim reports any error
    if (!described || workers <= described.partitions)
        return;
    const { partitions } = described;
    const advice = transforms
        ? "transform handles one record of a partition at a time, and concurrency is only for work"
        : "to handle several records of a partition at once, use concurrency instead of workers";
    console.warn(`${topic} has ${partitions} partition${partitions === 1 ? "" : "s"}, so only ${partitions} of the ${workers} workers can have work; ${advice}`);
}
