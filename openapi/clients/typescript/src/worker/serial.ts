// The loop of a worker that handles one record at a time, in the order of its partition.
//
// It claims, runs a round with the pages that have come, and makes the retries that are due, always in turn, so that
// none of the three can starve another. A round ends with one commit for all of its pages.
import { OncelogError } from "../errors.js";
import { onAbort } from "../runtime/abort.js";
import { claimWaitMs, type Lease, Leases } from "./claim.js";
import { busyMs } from "./claim_policy.js";
import { Commits } from "./commit.js";
import { Bell } from "./condition.js";
import { countFailure, logStoredLetter, storeLetter } from "./failures.js";
import { Inbox } from "./inbox.js";
import type { Subscription } from "./job.js";
import { readPage } from "./pages.js";
import { commitInHalves, commitRound, type Turn } from "./results.js";
import { Round, roundMs } from "./round.js";

export class SerialWorker {
  readonly #of: Subscription;
  readonly #leases: Leases;
  readonly #commits: Commits;
  readonly #inbox: Inbox;
  readonly #bell = new Bell();
  /** The turns whose first record has failed, each with the time of its next attempt. */
  readonly #failing = new Map<Turn, number>();

  constructor(of: Subscription, name: string) {
    this.#of = of;
    this.#leases = new Leases(of, name);
    this.#commits = new Commits(of, this.#leases);
    this.#inbox = new Inbox(of, this.#leases, this.#bell);
  }

  async run(): Promise<void> {
    const unlisten = onAbort(this.#of.stop, () => this.#bell.ring());
    await this.#workOn().catch(this.#of.fail);
    unlisten();
    this.#inbox.giveBackAll();
    await this.#bell.until(() => !this.#inbox.isClaiming);
    await this.#commits.close();
    await this.#leases.close();
  }

  async #workOn(): Promise<void> {
    while (!this.#of.stop.aborted) {
      this.#dropUnwanted();
      await this.#awaitWork();
      await this.#inbox.refresh();
      await this.#round(() => {
        const next = this.#inbox.take();
        return next && { ...next, results: [], failures: 0 };
      });
      const end = performance.now() + roundMs;
      for (const [turn, retryAt] of [...this.#failing]) {
        if (turn.lease.lost || retryAt <= performance.now()) await this.#retry(turn);
        if (performance.now() > end) break;
      }
    }
  }

  #dropUnwanted(): void {
    this.#inbox.reviewKept();
    for (const turn of this.#failing.keys()) {
      if (!this.#leases.blocksOthers(turn.lease)) continue;
      this.#failing.delete(turn);
      this.#leases.drop(turn.lease);
    }
  }

  /** Makes sure that a claim is under way, and waits for a page, the end of the claim, or the time of the next retry. */
  async #awaitWork(): Promise<void> {
    const inbox = this.#inbox;
    // One claim can bring the pages for several rounds. A claim before each round would then make them pile up.
    if (inbox.hasPages && !this.#leases.keepsIdle) return this.#leases.releaseDropped();

    const hasNews = () => this.#of.stop.aborted || inbox.hasPages || !inbox.isClaiming;
    const msToRetry = Math.max(0, Math.min(...this.#failing.values()) - performance.now());
    if (inbox.isClaiming) return this.#bell.until(hasNews, msToRetry);
    // A retry waits for the answer to a new claim. A partition that came during a slow retry would be given back each time.
    void inbox.claim(Math.round(Math.min(claimWaitMs, msToRetry)));
    return this.#bell.until(hasNews);
  }

  /** Tries a failed record again, unless it has been erased or trimmed: no handler or dead letter may get it then. */
  async #retry(turn: Turn): Promise<void> {
    const { lease, page } = turn;
    this.#failing.delete(turn);
    const from = page.nextOffset - 1;
    const now = await readPage(this.#of, lease, { from, limit: 1, deadline: 0, signal: this.#of.stop }).catch(() => {}); // then it is tried as usual
    if (now?.trimmed) return this.#leases.drop(lease); // the next claim reports the trimmed records, and continues after them

    if (now && now.nextOffset > from && now.records[0]?.offset !== from) page.records = [];
    const turns = [turn];
    await this.#round(() => turns.pop());
  }

  /** Handles the pages that `next` returns, and commits them. */
  async #round(next: () => Turn | undefined): Promise<void> {
    const began = performance.now();
    const round = new Round(this.#of, this.#leases.policy, this.#inbox, (finished, current) => this.#commitDuringSlowCall(finished, current));
    const busy = setInterval(() => this.#inbox.giveBackAll(), busyMs);
    const turns = await round.run(next).finally(() => clearInterval(busy));
    const quick = performance.now() - began < busyMs;
    if (!quick) this.#inbox.giveBackAll(); // a handler that never awaits has kept the timer from doing so

    await commitRound(this.#of, this.#commits, turns);
    await this.#keepOrDrop(turns, quick);
  }

  /** The call may never end, so the partitions that came before it in the round must not wait for it. */
  async #commitDuringSlowCall(finished: Turn[], current: Turn): Promise<void> {
    await commitRound(this.#of, this.#commits, [...finished, current]);
    await this.#keepOrDrop(finished, false);
    this.#leases.releaseDropped();
  }

  /** Decides what becomes of the partitions of turns that have been committed. */
  async #keepOrDrop(turns: Turn[], quick: boolean): Promise<void> {
    for (const turn of turns) {
      const { lease, page, failure } = turn;
      const hasCaughtUp = page.records.length === 0 && page.atEnd && !page.closed;
      if (lease.lost) this.#leases.drop(lease, page.records.length > 0);
      else if (failure) await this.#retryLaterOrGiveUp(turn, failure.error);
      else if (quick && hasCaughtUp) void this.#inbox.keep(lease, page.nextOffset);
      else this.#leases.drop(lease);
    }
  }

  /** Counts a failure of a turn's first record. */
  async #retryLaterOrGiveUp({ lease, page, failures }: Turn, error: unknown): Promise<void> {
    const [record] = page.records;
    if (!record) return this.#leases.drop(lease);
    const alone = { ...page, records: [record], nextOffset: record.offset + 1, atEnd: false };
    const turn: Turn = { lease, page: alone, results: [], failures: failures + 1 };
    const failure = { partition: lease.partition, record, attempt: turn.failures, error };
    const { delayMs, letters } = countFailure(this.#of, failure);
    if (letters) {
      await storeLetter(letters, (letter) => commitInHalves(this.#commits, { ...turn, results: [letter] }, 1));
      if (isCommitted(lease, record.offset)) logStoredLetter(this.#of, failure);
      this.#leases.drop(lease, alone.records.length > 0);
    } else this.#failing.set(turn, performance.now() + delayMs);
  }
}

/** If the server has forgotten a transaction, it refuses the retry, but its position shows that it is stored. */
function isCommitted({ lost, position }: Lease, offset: number): boolean {
  if (lost instanceof OncelogError && lost.code === "offset-behind") return lost.problem?.nextOffset === offset + 1;
  return position > offset;
}
