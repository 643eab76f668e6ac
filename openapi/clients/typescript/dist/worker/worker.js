// Starts the workers of `work` and `transform`. A worker calls a handler for each record of a consumer, and commits what is done.
import { invalid } from "../errors.js";
import { fetchLimits } from "../limits.js";
import { copyOptions } from "../options.js";
import { startText } from "../reader.js";
import { onAbort } from "../runtime/abort.js";
import { untilInterrupt } from "../runtime/process.js";
import { path } from "../server.js";
import { nameOf, numberOption } from "../slips.js";
import { WriteTimes } from "./claim_policy.js";
import { checkDeadLetterTopic } from "./dead_letters.js";
import { retainedOptions } from "./job.js";
import { releaseEarlierLeases, workerNames } from "./names.js";
import { PageLimits } from "./page_limits.js";
import { PoolDispatcher } from "./pool.js";
import { Program } from "./program.js";
import { SerialDispatcher } from "./serial.js";
const maxConcurrency = 256;
/** Runs workers until they are stopped, have finished a closed topic, or fail permanently. */
export async function runWorkers(target, handle, options) {
    const { concurrency = 1, workers = 1, maxAttempts = 10, deadLetterTopic, signal } = options;
    const [topic, consumer] = [nameOf("topic", target.topic), nameOf("consumer", target.consumer)];
    const leaseMs = numberOption("leaseMs", options.leaseMs ?? undefined, 30_000);
    const retryDelayMs = numberOption("retryDelayMs", options.retryDelayMs, 1_000); // null counts as 0
    const maxRecords = numberOption("maxRecords", options.maxRecords ?? undefined, 1_000);
    // With "" or null from a variable that is not set, all replicas would have one name, and each start would end the others' leases.
    const member = String(options.member ?? "") || undefined;
    if (!(workers >= 1 && maxAttempts >= 1))
        throw invalid("workers and maxAttempts must be at least 1");
    if (maxRecords < 1)
        throw invalid(`maxRecords must be at least 1, but is ${maxRecords}`);
    checkConcurrency(concurrency, workers, target.transforms);
    if (deadLetterTopic === topic)
        throw invalid("the dead-letter topic must differ from the topic that the worker reads");
    const halt = new AbortController();
    const errors = [];
    const job = {
        ...target,
        topic,
        consumer,
        handle,
        options: copyOptions(options, retainedOptions),
        maxRecords,
        retryDelayMs,
        pageLimits: new PageLimits(),
        writeTimes: new WriteTimes(),
        program: new Program(),
        claim: { from: startText(options.from), ttlMs: leaseMs, ...(options.raw || deadLetterTopic ? { values: "both" } : {}) },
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
            await releaseEarlierLeases(job, member);
        const newDispatcher = (name) => (concurrency > 1 ? new PoolDispatcher(job, name, concurrency) : new SerialDispatcher(job, name));
        const running = workerNames(member, workers).map((name) => newDispatcher(name).run());
        await Promise.all(running);
        if (errors.length > 0)
            throw errors[0];
    };
    if (!signal)
        return untilInterrupt(work, job.halt);
    const unlisten = onAbort(signal, job.halt);
    return work().finally(unlisten);
}
function checkConcurrency(concurrency, workers, transforms) {
    if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > maxConcurrency) {
        throw invalid(`concurrency must be a whole number from 1 to ${maxConcurrency}`);
    }
    if (concurrency === 1)
        return;
    if (transforms)
        throw invalid("transform cannot take concurrency, because it commits its results in order; use workers");
    if (workers > 1)
        throw invalid("concurrency cannot be combined with several workers; it already covers all partitions");
}
/** Fetches the server's capabilities and checks the dead-letter topic, before the workers' first claim. */
async function prepare(job, transforms) {
    const { server, claim, stop } = job;
    const { deadLetterTopic } = job.options;
    try {
        if (deadLetterTopic !== undefined)
            await checkDeadLetterTopic(server, deadLetterTopic, stop);
        const limits = await fetchLimits(server, Infinity, stop);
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
    const described = await server.call("GET", path("topics", topic), request).catch(() => { }); // the claim reports any error
    if (!described || workers <= described.partitions)
        return;
    const { partitions } = described;
    const advice = transforms
        ? "transform handles one record of a partition at a time, and concurrency is only for work"
        : "to handle several records of a partition at once, use concurrency instead of workers";
    console.warn(`${topic} has ${partitions} partition${partitions === 1 ? "" : "s"}, so only ${partitions} of the ${workers} workers can have work; ${advice}`);
}
