// A partition that is held with a concurrency above 1: reading ahead, and the attempts of its records.
import { blamesProducer } from "../errors.js";
import { decodeCopy, keyByteString, type Outgoing } from "../record.js";
import { onAbort, reasonOf } from "../runtime/abort.js";
import { pause, type Schemas } from "../server.js";
import { type Claims, claimWaitMs, type LeaseGrant, type PartitionLease } from "./claim.js";
import { Condition } from "./condition.js";
import { countFailure, type Failure, logStoredDeadLetter } from "./failures.js";
import type { Job } from "./job.js";
import { indexOf, isTopicChange, PageCache, pageOf, pageRecords, type RecordPage } from "./pages.js";
import type { CommitSource, PoolCommitter } from "./pool_commits.js";
import { parseRanges } from "./ranges.js";
import { type Taken, Window } from "./window.js";

/** What a partition needs from the worker that holds it. */
export interface PoolContext {
  job: Job;
  claims: Claims;
  committer: PoolCommitter;
  /** Says that a record may be ready to start. */
  startReadyCalls(): void;
  /** Returns a number that stands for a record key. */
  hash(key: string): number;
}

/** An attempt that is under way. */
export interface Call {
  /** What it blocks: the hash of its key, or else its offset as a negative number. */
  id: string | number;
  retry: boolean;
  began: number;
  ended: Promise<void>;
}

/** The time between two attempts while the window is braked. */
const brakeMs = 1_000;
/** The pause after a page of up to 1 MiB that was read only to find new records, which makes 16 MiB a second. */
const waryMs = 64;
/** A partition that will not be kept is read again only after this time, because fast calls have finished with it by then. */
const nextReadDelayMs = 20;

export class PoolPartition implements CommitSource {
  readonly lease: PartitionLease;
  readonly window: Window;
  readonly pages: PageCache;
  readonly calls = new Set<Call>();
  /** When it was claimed, until its first call begins. */
  unstartedSince: number | undefined = performance.now();
  uncommitted = 0;
  committedAt = 0;
  /** It starts nothing more, and is given back when its calls have ended. */
  draining = false;
  readonly #pool: PoolContext;
  readonly #condition = new Condition();
  /** Aborted when the worker stops, the lease is lost, or the partition is given back. */
  readonly #leaving = new AbortController();
  /** The calls that this worker began under leases of this partition which it has lost, by their `id`. */
  readonly #oldCalls = new Map<string | number, Promise<void>>();
  /** The dead letters that are not stored yet. */
  #pendingDeadLetters = 0;
  /** The read that is under way, unless it waits for new records. */
  #reading: Promise<unknown> | undefined;
  #atEnd = false;
  /** It was read to the end of a closed topic. */
  #closed = false;
  #lastStart = -Infinity;
  #brakeTimer = false;
  /** Records that retention has deleted, and that have not been reported. */
  #trimmed = 0;

  constructor(pool: PoolContext, { lease, claim, atEnd }: LeaseGrant, oldCalls: Call[]) {
    const { job, claims } = pool;
    this.#pool = pool;
    this.lease = lease;
    this.window = new Window(lease.position, parseRanges(claim.done), job.maxDoneRanges ?? 500);
    this.pages = new PageCache(job, lease, this.#leaving.signal);
    for (const { id, ended } of oldCalls) {
      this.#oldCalls.set(id, ended);
      ended.then(() => this.#oldCalls.delete(id));
    }
    this.#add(this.pages.keep({ ...pageOf(lease, claim), atEnd: atEnd && !claims.keepsIdle }));
    lease.onLost = () => this.leave();
  }

  get leaving(): boolean {
    return this.#leaving.signal.aborted;
  }

  /** It has no open record, and none to read. */
  get idle(): boolean {
    return this.#atEnd && this.window.length === 0;
  }

  /** It has work, and goes on with it. */
  get active(): boolean {
    return !this.idle && !this.draining && !this.leaving;
  }

  /** All of its open records wait for others, and it looks for one that can start. */
  get readsPastRun(): boolean {
    return this.#reading !== undefined && !this.window.canTake(true);
  }

  /** Holds the partition until it is given back, and its calls have ended. */
  async run(): Promise<void> {
    const { job, claims, committer } = this.#pool;
    const { lease, calls } = this;
    const unlisten = onAbort(job.stop, () => this.leave());
    const reading = this.#readLoop().catch((error) => this.#failWith(error));
    const isQuiet = () => calls.size === 0 && this.#pendingDeadLetters === 0;
    const isDone = () => this.leaving || this.draining || (this.idle && (this.#closed || !lease.cursor || !claims.keepsIdle));
    await this.#condition.waitUntil(() => lease.lost !== undefined || (isQuiet() && isDone()));
    this.leave();
    unlisten();
    await this.#condition.waitUntil(() => lease.lost !== undefined || isQuiet()); // a record may have started while this task woke up
    if (!lease.lost) await committer.commitAndWait(this);
    try {
      claims.endLease(lease, this.uncommitted > 0 || !isQuiet());
      this.reportTrimmed();
    } finally {
      await Promise.all([reading, this.#condition.waitUntil(isQuiet)]);
    }
  }

  /** Starts an attempt if a record is ready for one. */
  start(mayRetry: boolean): Call | undefined {
    while (this.active && this.uncommitted < this.#pool.job.maxRecords && this.window.canTake(mayRetry) && !this.#waitsForBrake()) {
      const taken = this.window.take(mayRetry) as Taken;
      const id = taken.key ?? -1 - taken.offset;
      const oldCall = this.#oldCalls.get(id);
      this.#condition.notify(); // it may have been the last that was ready
      if (!oldCall) return this.#call(taken, id);
      this.window.postpone(taken.offset);
      oldCall.then(() => this.#wake(taken.offset));
    }
    return undefined;
  }

  /** Begins a drain, or calls it off. */
  drain(draining: boolean): void {
    this.draining = draining;
    this.#condition.notify();
  }

  /** Starts nothing more, and gives the partition back when its calls have ended. */
  leave(): void {
    this.#leaving.abort();
    this.#condition.notify();
  }

  reportTrimmed(): void {
    const trimmed = this.#trimmed;
    this.#trimmed = 0;
    if (trimmed > 0) this.#pool.job.onTrimmed(this.lease.partition, trimmed);
  }

  #call(taken: Taken, id: string | number): Call {
    this.#lastStart = performance.now();
    this.unstartedSince = undefined;
    const ended = this.#attempt(taken)
      .catch((error) => this.#failWith(error))
      .then(() => {
        this.calls.delete(call);
        this.#condition.notify();
      });
    const call = { id, retry: taken.failures > 0, began: this.#lastStart, ended };
    this.calls.add(call);
    return call;
  }

  async #attempt(taken: Taken): Promise<void> {
    const { offset, failures } = taken;
    const { job, committer } = this.#pool;
    const record = await this.pages.record(taken);
    if (this.leaving) return;
    if (record) {
      try {
        await job.handle(decodeCopy(this.lease.partition, record, job.options.raw));
      } catch (error) {
        return this.#retryOrGiveUp(record, failures + 1, error);
      }
      this.uncommitted++;
    } else {
      if (offset < this.pages.earliest) this.#trimmed++;
      this.#lastStart = -Infinity; // that was no attempt
    }
    this.window.finish(offset, record !== undefined);
    if (this.uncommitted >= job.maxRecords / 2) committer.commitNow(this); // before the bound holds up any record
    else committer.commitSoon(this);
  }

  async #retryOrGiveUp(record: Schemas["StoredRecord"], attempt: number, error: unknown): Promise<void> {
    const { job, committer } = this.#pool;
    const { offset } = record;
    this.window.fail(offset);
    this.drain(false); // the next holder would count from 1 again, so a slow call that fails would never become a letter
    if (this.#reading && this.window.isHopeless(offset)) await this.#reading; // only then is it known whether the window is full
    const failure = { partition: this.lease.partition, record, attempt, error, shed: this.window.sheds(offset) };
    const { delayMs, variants } = countFailure(job, failure);
    if (!variants) return this.#retryLater(offset, delayMs, error);
    const stored = this.#giveUp(failure, variants, delayMs);
    if (committer.isBehind) await stored; // otherwise its place is free for another record meanwhile
  }

  #retryLater(offset: number, delayMs: number, error: unknown): void {
    const isProducerError = blamesProducer(error);
    this.#after(delayMs, () => {
      // A braked window starts all untried records, one a second, before any retry. With a backlog, a worker whose producer is
      // fenced would keep its partitions for hours, because only a second attempt stops it.
      if (isProducerError) this.window.unbrake();
      this.#wake(offset);
    });
  }

  async #giveUp(failure: Failure, variants: Outgoing[], delayMs: number): Promise<void> {
    const { job, committer, startReadyCalls } = this.#pool;
    const { offset } = failure.record;
    this.#pendingDeadLetters++;
    if (await committer.storeDeadLetter(this, offset, variants)) {
      logStoredDeadLetter(job, failure);
      this.window.giveUp(offset);
      committer.commitSoon(this);
    } else this.#after(delayMs, () => this.#wake(offset));
    this.#pendingDeadLetters--;
    this.#condition.notify();
    startReadyCalls();
  }

  #wake(offset: number): void {
    this.window.wake(offset);
    this.#pool.startReadyCalls();
  }

  /** Reads on while the window has room, and needs records: none is ready, or the newest should be a new one. */
  async #readLoop(): Promise<void> {
    const { window, pages } = this;
    const { committer, startReadyCalls } = this.#pool;
    const needsRecords = () => !window.canTake(false);
    if (this.#atEnd) await this.#condition.waitUntil(() => this.leaving, nextReadDelayMs);
    while (!this.#closed) {
      await this.#condition.waitUntil(() => this.leaving || (window.room > 0 && !this.draining && (needsRecords() || window.wary)));
      if (this.leaving) return;
      const [kept, { position }] = [pages.find(window.next), window];
      const fits = this.#add(kept ?? pages.keep(await this.#read()));
      if (window.position !== position && window.length === 0) committer.commitSoon(this); // it has passed erased records
      this.#condition.notify();
      startReadyCalls();
      const { length } = window;
      if (!fits) await this.#condition.waitUntil(() => this.leaving || window.length < length);
      else if (!kept && !this.#atEnd) await this.#condition.waitUntil(() => this.leaving || needsRecords(), waryMs);
    }
  }

  async #read(): Promise<RecordPage> {
    const page = this.pages.read(this.window.next, pageRecords, this.#atEnd ? claimWaitMs : 0);
    if (!this.#atEnd) this.#reading = page.then(() => pause(0)).catch(() => {}); // the pause lets the window take the page
    return page.finally(() => {
      this.#reading = undefined;
    });
  }

  /** Adds the records of a page, and returns whether all of them fit. */
  #add(page: RecordPage): boolean {
    const { window } = this;
    const { records, nextOffset, atEnd = false, closed = false } = page;
    this.#trimmed += window.skip(this.pages.earliest);
    let fits = true;
    for (let i = indexOf(page, window.next); fits && i < records.length; i++) {
      const record = records[i] as Schemas["StoredRecord"];
      const key = keyByteString(record);
      fits = window.add(record.offset, key === undefined ? undefined : this.#pool.hash(key));
    }
    if (fits) window.pass(nextOffset);
    this.#atEnd = fits && atEnd;
    this.#closed = fits && closed;
    return fits;
  }

  #waitsForBrake(): boolean {
    const waitMs = this.window.braked ? this.#lastStart + brakeMs - performance.now() : 0;
    if (waitMs > 0 && !this.#brakeTimer) {
      this.#brakeTimer = true;
      this.#after(waitMs, () => {
        this.#brakeTimer = false;
        this.#pool.startReadyCalls();
      });
    }
    return waitMs > 0;
  }

  /** Runs an action later, unless the partition is being left by then. */
  #after(ms: number, action: () => void): void {
    pause(ms, this.#leaving.signal).then(() => this.leaving || action());
  }

  #failWith(error: unknown): void {
    if (this.leaving && error === reasonOf(this.#leaving.signal)) return; // a read that is no longer needed
    if (!isTopicChange(error)) this.#pool.job.fail(error); // a change has only ended the lease
  }
}
