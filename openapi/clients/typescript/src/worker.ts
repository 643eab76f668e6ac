// Workers: they call a handler for each record of a consumer, and commit what is done.
import { onAbort } from "./abort.js";
import { ConcurrentWorker } from "./concurrent.js";
import { blamesContent, invalid } from "./errors.js";
import { countFailure, storeLetter } from "./failures.js";
import { randomName } from "./json.js";
import { claimWaitMs, type Handle, type Lease, Leases, type Subscription } from "./leases.js";
import { checkDeadLetterTopic } from "./letters.js";
import { askLimits } from "./limits.js";
import { untilInterrupt } from "./process.js";
import { type Start, startText } from "./reader.js";
import { decode, type Outgoing, type StoredRecord } from "./record.js";
import { path, type Schemas, type Server } from "./server.js";
import type { Writer } from "./transaction.js";

export interface WorkOptions {
  /** Where a new consumer starts. Default: "earliest". */
  from?: Start;
  /**
   * How many calls of the handler may run at the same time, from 1 to 256, and only in `work`. Above 1, only records with
   * the same record key are in order. Default: 1.
   */
  concurrency?: number;
  /** How many partitions are handled at the same time. Default: 1. */
  workers?: number;
  /** A name that no other running program uses. After a crash, it gets its partitions back at once. Default: random. */
  member?: string;
  /** How long after a crash others get the worker's partition, from 1 second to 1 hour. Default: 30 000. */
  leaseMs?: number;
  /** The most records that are committed at once, and so may come again after a crash. Default: 1000. */
  maxRecords?: number;
  /** The wait after a record's first failure. It doubles up to a minute. Default: 1000. */
  retryDelayMs?: number;
  /** Where a record goes after `maxAttempts` failures. Without it, the record is tried for ever. */
  deadLetterTopic?: string;
  /** Default: 10. */
  maxAttempts?: number;
  /** Also give the handler each value's bytes, in `raw`. */
  raw?: boolean;
  /** Stops the workers after their current records. With it, they do not listen to Ctrl-C. */
  signal?: AbortSignal;
  /** Called for each failed attempt. Default: console.warn. */
  onError?: (error: unknown, record: StoredRecord, attempt: number) => void;
  /** Called if retention has deleted records before they were done. Default: console.warn. */
  onTrimmed?: (partition: number, records: number) => void;
  /** Called if a commit is fenced or its outcome is unknown, so that records may come again. Default: console.warn. */
  onLeaseLost?: (partition: number, error: Error) => void;
}

/** Anything can be thrown, even undefined. */
type Failure = { error: unknown } | undefined;

/** A turn ends after so much time, or so many results. Then its work is committed, and other partitions get theirs. */
const turnMs = 1_000;
const turnChars = 256 << 10;
const maxConcurrency = 256;

/** Runs workers until they are stopped, have done all of a closed topic, or something fails for good. */
export async function runWorkers(
  target: { server: Server; writer: Writer; topic: string; consumer: string; transforms: boolean },
  handle: Handle,
  options: WorkOptions,
): Promise<void> {
  const { concurrency = 1, workers = 1, maxAttempts = 10, member = randomName(), leaseMs = 30_000, deadLetterTopic, signal } = options;
  const { topic, consumer } = target;
  if (!(workers >= 1 && maxAttempts >= 1)) throw invalid("workers and maxAttempts must be at least 1");
  checkConcurrency(concurrency, workers, target.transforms);
  if (deadLetterTopic === topic) throw invalid("the dead-letter topic must differ from the topic that the worker reads");
  const halt = new AbortController();
  const stop = halt.signal;
  const subscription: Subscription = {
    ...target,
    handle,
    options,
    claim: { from: startText(options.from), ttlMs: leaseMs, ...(options.raw || deadLetterTopic ? { values: "both" } : {}) },
    stop,
    onTrimmed:
      options.onTrimmed ??
      ((partition, n) => console.warn(`${topic}, partition ${partition}: retention has deleted ${n} records before ${consumer} got them`)),
    onLeaseLost:
      options.onLeaseLost ??
      ((partition, { message }) => console.warn(`${topic}, partition ${partition}: the worker could not commit, so records may come again: ${message}`)),
  };
  const work = async () => {
    await prepare(subscription, target.transforms);
    const running = Array.from({ length: workers }, (_, n) => {
      const name = `${member}-${n}`;
      return (concurrency > 1 ? new ConcurrentWorker(subscription, name, concurrency) : new Worker(subscription, name)).run();
    });
    await Promise.allSettled(running.map((worker) => worker.finally(() => halt.abort())));
    await Promise.all(running);
  };
  if (!signal) return untilInterrupt(work, () => halt.abort());
  const unlisten = onAbort(signal, () => halt.abort());
  return work().finally(unlisten);
}

function checkConcurrency(concurrency: number, workers: number, transforms: boolean): void {
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > maxConcurrency) {
    throw invalid(`concurrency must be a whole number from 1 to ${maxConcurrency}`);
  }
  if (concurrency === 1) return;
  if (transforms) throw invalid("transform cannot take concurrency, because it commits its results in order; use workers");
  if (workers > 1) throw invalid("concurrency cannot be combined with several workers; it already covers all partitions");
}

/** Asks the server what the workers have to know before their first claim. */
async function prepare(of: Subscription, transforms: boolean): Promise<void> {
  const { server, claim, stop } = of;
  const { concurrency = 1, deadLetterTopic } = of.options;
  try {
    if (deadLetterTopic !== undefined) await checkDeadLetterTopic(server, deadLetterTopic, stop);
    const limits = await askLimits(server, Infinity, stop);
    if (concurrency > 1) limits.require("done", "concurrency", "0.7");
    if (limits.closesTopics) claim.untilClosed = true;
    await warnOfIdleWorkers(of, transforms);
  } catch (error) {
    if (!stop.aborted) throw error;
  }
}

async function warnOfIdleWorkers({ server, topic, stop, options: { workers = 1 } }: Subscription, transforms: boolean): Promise<void> {
  if (workers <= 1) return;
  const request = { member: "partitions", deadline: Infinity, signal: stop };
  const about = await server.call<Schemas["Topic"]>("GET", path("topics", topic), request).catch(() => {}); // the claim says what is wrong
  if (!about || workers <= about.partitions) return;
  const { partitions } = about;
  const advice = transforms
    ? "transform handles one record of a partition at a time, and concurrency is only for work"
    : "to handle several records of a partition at once, use concurrency instead of workers";
  console.warn(`${topic} has ${partitions} partition${partitions === 1 ? "" : "s"}, so only ${partitions} of the ${workers} workers can have work; ${advice}`);
}

/** The loop of a worker that handles one record at a time, in the order of its partition. */
class Worker {
  readonly #of: Subscription;
  readonly #leases: Leases;

  constructor(of: Subscription, name: string) {
    this.#of = of;
    this.#leases = new Leases(of, name);
  }

  async run(): Promise<void> {
    const { held } = this.#leases;
    const { maxRecords = 1_000 } = this.#of.options;
    let limit = maxRecords;
    try {
      while (!this.#of.stop.aborted && !this.#leases.finished) {
        for (const lease of [...held].filter(({ lost, retryAt }) => lost || retryAt <= performance.now())) {
          await this.#leases.skipErased(lease);
          await this.#takeTurn(lease);
        }
        const due = Math.min(claimWaitMs, ...Array.from(held, ({ retryAt }) => retryAt - performance.now()));
        const lease = await this.#leases.claim(limit, Math.max(0, Math.round(due)));
        if (!lease) continue;
        const got = lease.records.length;
        const done = await this.#takeTurn(lease);
        // A slow handler should not fetch records that it will not get to.
        limit = Math.min(maxRecords, 2 * (done === got ? limit : Math.max(done, 1)));
      }
    } finally {
      await this.#leases.close();
    }
  }

  /** Handles records and commits them. Keeps the lease only to retry one. Returns how many were handled. */
  async #takeTurn(lease: Lease): Promise<number> {
    const results: Outgoing[][] = []; // of each record that is done
    const end = performance.now() + turnMs;
    let chars = 0;
    let failure: Failure;
    for (const record of lease.records) {
      if (lease.lost || this.#of.stop.aborted || (results.length > 0 && (chars > turnChars || performance.now() > end))) break;
      try {
        const sent = await this.#of.handle(decode(lease.partition, record, this.#of.options.raw));
        for (const { json } of sent) chars += json.length;
        results.push(sent);
      } catch (error) {
        failure = { error };
        break;
      }
    }
    if (results.length > 0 || lease.records.length === 0) failure = (await this.#store(lease, results)) ?? failure;
    if (!failure || lease.lost || !(await this.#retryLater(lease, failure.error))) this.#leases.drop(lease);
    return results.length;
  }

  /**
   * Commits records with their results, in parts if the server refuses the whole. If it refuses the results of a single
   * record, that is a failed attempt where dead letters are kept, and it is returned. Otherwise no retry could help, and
   * it is thrown.
   */
  async #store(lease: Lease, results: Outgoing[][]): Promise<Failure> {
    if (lease.lost) return undefined;
    const records = results.flat();
    try {
      await this.#leases.commit(lease, results.length, records);
    } catch (error) {
      const half = results.length >> 1;
      if (half > 0) return (await this.#store(lease, results.slice(0, half))) ?? this.#store(lease, results.slice(half));
      const badResult = records.length > 0 && blamesContent(error);
      if (badResult && this.#of.options.deadLetterTopic) return { error };
      throw error;
    }
    lease.failures = 0;
    return undefined;
  }

  /** Counts a failure at the first record. Returns false if the record has become a dead letter instead. */
  async #retryLater(lease: Lease, error: unknown): Promise<boolean> {
    const [record] = lease.records;
    if (!record) return false;
    const { delayMs, letters } = countFailure(this.#of, { partition: lease.partition, record, attempt: ++lease.failures, error });
    lease.records = [record];
    lease.end = record.offset + 1;
    lease.retryAt = performance.now() + delayMs;
    if (letters) await storeLetter(letters, (letter) => this.#leases.commit(lease, 1, letter));
    return !letters;
  }
}
