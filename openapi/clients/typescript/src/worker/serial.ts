// The loop of a worker that handles one record at a time, in the order of its partition.
//
// It claims, runs a round with the pages that have come, and makes the retries that are due, always in turn, so that
// none of the three can starve another. A round ends with one commit for all of its pages.
import { OncelogError } from "../errors.js";
import { onAbort } from "../runtime/abort.js";
import { Claims, claimWaitMs, type PartitionLease } from "./claim.js";
import { busyMs } from "./claim_policy.js";
import { Commits } from "./commit.js";
import { Condition } from "./condition.js";
import { countFailure, logStoredDeadLetter, storeFirstAcceptedVariant } from "./failures.js";
import { Inbox } from "./inbox.js";
import type { Job } from "./job.js";
import { readPage } from "./pages.js";
import { commitInHalves, commitRound, type HandlerBatch } from "./results.js";
import { Round, roundMs } from "./round.js";

export class SerialDispatcher {
  readonly #job: Job;
  readonly #claims: Claims;
  readonly #commits: Commits;
  readonly #inbox: Inbox;
  readonly #condition = new Condition();
  /** The turns whose first record has failed, each with the time of its next attempt. */
  readonly #failing = new Map<HandlerBatch, number>();

  constructor(job: Job, name: string) {
    this.#job = job;
    this.#claims = new Claims(job, name);
    this.#commits = new Commits(job, this.#claims);
    this.#inbox = new Inbox(job, this.#claims, this.#condition);
  }

  async run(): Promise<void> {
    const unlisten = onAbort(this.#job.stop, () => this.#condition.notify());
    await this.#workLoop().catch(this.#job.fail);
    unlisten();
    this.#inbox.releaseAll();
    await this.#condition.waitUntil(() => !this.#inbox.isClaiming);
    await this.#commits.close();
    await this.#claims.close();
  }

  async #workLoop(): Promise<void> {
    while (!this.#job.stop.aborted) {
      this.#dropUnwanted();
      await this.#awaitWork();
      await this.#inbox.refresh();
      await this.#runRound(() => {
        const next = this.#inbox.take();
        return next && { ...next, results: [], failures: 0 };
      });
      const end = performance.now() + roundMs;
      for (const [batch, retryAt] of [...this.#failing]) {
        if (batch.lease.lost || retryAt <= performance.now()) await this.#retry(batch);
        if (performance.now() > end) break;
      }
    }
  }

  #dropUnwanted(): void {
    this.#inbox.reviewKept();
    for (const batch of this.#failing.keys()) {
      if (!this.#claims.blocksOthers(batch.lease)) continue;
      this.#failing.delete(batch);
      this.#claims.drop(batch.lease);
    }
  }

  /** Makes sure that a claim is under way, and waits for a page, the end of the claim, or the time of the next retry. */
  async #awaitWork(): Promise<void> {
    const inbox = this.#inbox;
    // One claim can bring the pages for several rounds. A claim before each round would then make them pile up.
    if (inbox.hasPages && !this.#claims.keepsIdle) return this.#claims.releaseDropped();

    const hasNews = () => this.#job.stop.aborted || inbox.hasPages || !inbox.isClaiming;
    const msToRetry = Math.max(0, Math.min(...this.#failing.values()) - performance.now());
    if (inbox.isClaiming) return this.#condition.waitUntil(hasNews, msToRetry);
    // A retry waits for the answer to a new claim. A partition that came during a slow retry would be given back each time.
    void inbox.claim(Math.round(Math.min(claimWaitMs, msToRetry)));
    return this.#condition.waitUntil(hasNews);
  }

  /** Tries a failed record again, unless it has been erased or trimmed: no handler or dead letter may get it then. */
  async #retry(batch: HandlerBatch): Promise<void> {
    const { lease, page } = batch;
    this.#failing.delete(batch);
    const from = page.nextOffset - 1;
    const now = await readPage(this.#job, lease, { from, limit: 1, deadline: 0, signal: this.#job.stop }).catch(() => {}); // then it is tried as usual
    if (now?.trimmed) return this.#claims.drop(lease); // the next claim reports the trimmed records, and continues after them

    if (now && now.nextOffset > from && now.records[0]?.offset !== from) page.records = [];
    const batches = [batch];
    await this.#runRound(() => batches.pop());
  }

  /** Handles the pages that `next` returns, and commits them. */
  async #runRound(next: () => HandlerBatch | undefined): Promise<void> {
    const began = performance.now();
    const round = new Round(this.#job, this.#claims.policy, this.#inbox, (finished, current) => this.#commitDuringSlowCall(finished, current));
    const busy = setInterval(() => this.#inbox.releaseAll(), busyMs);
    const batches = await round.run(next).finally(() => clearInterval(busy));
    const quick = performance.now() - began < busyMs;
    if (!quick) this.#inbox.releaseAll(); // a handler that never awaits has kept the timer from doing so

    await commitRound(this.#job, this.#commits, batches);
    await this.#keepOrDrop(batches, quick);
  }

  /** The call may never end, so the partitions that came before it in the round must not wait for it. */
  async #commitDuringSlowCall(finished: HandlerBatch[], current: HandlerBatch): Promise<void> {
    await commitRound(this.#job, this.#commits, [...finished, current]);
    await this.#keepOrDrop(finished, false);
    this.#claims.releaseDropped();
  }

  /** Decides what becomes of the partitions of turns that have been committed. */
  async #keepOrDrop(batches: HandlerBatch[], quick: boolean): Promise<void> {
    for (const batch of batches) {
      const { lease, page, failure } = batch;
      const hasCaughtUp = page.records.length === 0 && page.atEnd && !page.closed;
      if (lease.lost) this.#claims.drop(lease, page.records.length > 0);
      else if (failure) await this.#retryLaterOrGiveUp(batch, failure.error);
      else if (quick && hasCaughtUp) void this.#inbox.keep(lease, page.nextOffset);
      else this.#claims.drop(lease);
    }
  }

  /** Counts a failure of a turn's first record. */
  async #retryLaterOrGiveUp({ lease, page, failures }: HandlerBatch, error: unknown): Promise<void> {
    const [record] = page.records;
    if (!record) return this.#claims.drop(lease);
    const alone = { ...page, records: [record], nextOffset: record.offset + 1, atEnd: false };
    const batch: HandlerBatch = { lease, page: alone, results: [], failures: failures + 1 };
    const failure = { partition: lease.partition, record, attempt: batch.failures, error };
    const { delayMs, variants } = countFailure(this.#job, failure);
    if (variants) {
      await storeFirstAcceptedVariant(variants, (variant) => commitInHalves(this.#commits, { ...batch, results: [variant] }, 1));
      if (isCommitted(lease, record.offset)) logStoredDeadLetter(this.#job, failure);
      this.#claims.drop(lease, alone.records.length > 0);
    } else this.#failing.set(batch, performance.now() + delayMs);
  }
}

/** If the server has forgotten a transaction, it refuses the retry, but its position shows that it is stored. */
function isCommitted({ lost, position }: PartitionLease, offset: number): boolean {
  if (lost instanceof OncelogError && lost.code === "offset-behind") return lost.problem?.nextOffset === offset + 1;
  return position > offset;
}
