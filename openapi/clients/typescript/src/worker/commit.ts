// A worker's commits, and the renewal of its leases. Each commit is a write to the disk or the bucket, so one covers all
// partitions that have something to say.
import { blamesContent, hasAnyCode, hasCode, isTooLargeAfterLoss, OncelogError } from "../errors.js";
import type { Outgoing } from "../record.js";
import { abort, onAbort } from "../runtime/abort.js";
import { pause, type Schemas } from "../server.js";
import { type Lease, type Leases, lastRequestMs } from "./claim.js";
import { Bell } from "./condition.js";
import type { Subscription } from "./job.js";
import { changedSince, covers, formatRanges, type Progress, parseRanges } from "./ranges.js";
import { maxCommits } from "./transaction_size.js";

/** What to commit for a lease. */
export interface Move extends Progress {
  lease: Lease;
}

/** A move that is stored together with results or dead letters. */
export interface Part extends Move {
  records: Outgoing[];
}

const renewal = (lease: Lease): Move => ({ lease, nextOffset: lease.position, done: [] });

const hasFinished = ({ nextOffset, done }: Schemas["ConsumerPosition"], offset: number): boolean => offset < nextOffset || covers(parseRanges(done), offset);

/** Returns the index of the commit for which the server has refused a transaction. */
export function blamedCommit(error: unknown): number | undefined {
  const match = error instanceof OncelogError && error.problem?.errors?.[0]?.pointer.match(/^\/commits\/(\d+)/);
  return match ? Number(match[1]) : undefined;
}

/** Like Promise.all, but it throws only after all have ended, so that no lease is released during its commit. */
export async function finishAll(commits: Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(commits)) if (result.status === "rejected") throw result.reason;
}

export class Commits {
  readonly #of: Subscription;
  readonly #leases: Leases;
  readonly #closed = new AbortController();
  readonly #keeper: Promise<void>;

  constructor(of: Subscription, leases: Leases) {
    this.#of = of;
    this.#leases = leases;
    this.#keeper = this.#keep();
  }

  /** Ends the renewals. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#keeper;
  }

  /** Commits progress, and renews other leases with it. Afterwards, each lease has `saved` its move, or is `lost`. */
  async commit(moves: Move[]): Promise<void> {
    if (moves.length === 0) return;
    const riders = this.#olderThan(1 / 6).filter((lease) => !moves.some((move) => move.lease === lease));
    const all = [...moves, ...riders.map(renewal)];
    const left = all.length > 1 ? await this.#insist((signal) => this.#sendTogether(all, Infinity, signal)) : all;
    if (left instanceof Error) {
      for (const { lease } of moves) this.#leases.refused(lease, left);
      return;
    }

    for (const move of moves) if (!left.includes(move) && !move.lease.lost) confirm(move);
    await finishAll(moves.filter((move) => left.includes(move)).map((move) => this.#commitAlone(move)));
  }

  /**
   * Ends the leases that a refused transaction shows to be fenced, and returns false if there is none. The server names only
   * the first, but a seek or a late claim can end hundreds. So after the second of several `refusals`, it looks them all up.
   */
  async endFencedLeases(sent: { lease: Lease }[], refusal: OncelogError, refusals: number): Promise<boolean> {
    if (refusal.code === "unknown-consumer") {
      for (const { lease } of sent) this.#leases.refused(lease, refusal);
      return true;
    }

    const blamed = sent[blamedCommit(refusal) ?? -1];
    if (!blamed || refusal.code !== "consumer-fenced") return false;
    this.#leases.refused(blamed.lease, refusal);
    if (refusals !== 2) return true;

    const positions = await this.#leases.positions(0, this.#of.stop).catch(() => []);
    const generations = new Map(positions.map(({ partition, generation }) => [partition, generation]));
    for (const { lease } of sent) {
      const isReplaced = generations.has(lease.partition) && generations.get(lease.partition) !== lease.generation;
      if (isReplaced) this.#leases.refused(lease, new Error("a seek or a new claim has ended the lease"));
    }
    return true;
  }

  /** Stores records with their commits, all or nothing. Returns an error that a new claim would fix, and throws any other. */
  async transact(parts: Part[]): Promise<Error | undefined> {
    for (const { lease, records } of parts) for (const record of records) record.home = lease.partition;
    const [records, commits] = [parts.flatMap((part) => part.records), parts.map((part) => this.#describe(part))];
    const send = () => this.#insist((signal) => this.#timed(() => this.#of.writer.transact(records, { deadline: Infinity, commits, signal })));
    const answer = await send().catch((error: unknown) => {
      // A topic may have been created again with fewer partitions. The second attempt uses the new count.
      if (error instanceof OncelogError && error.code === "unknown-partition" && error.outcome === "not-applied") return send();
      throw error;
    });
    if (isTooLargeAfterLoss(answer) && (await this.#isUncommitted(parts))) throw Object.assign(answer, { outcome: "not-applied" });
    // A gateway remembers only a consumer's last transactions. This is its response to a retry of an older one, which a proxy
    // may have sent without our knowledge.
    if (answer instanceof OncelogError && answer.code === "offset-behind") answer.outcome = "unknown";
    if (answer instanceof Error) return answer;
    for (const { lease, nextOffset, done, records } of parts) {
      if (records.length > 0) lease.after = done.at(-1)?.[1] ?? nextOffset - 1;
      lease.position = nextOffset;
      this.#leases.renewed(lease);
    }
    return undefined;
  }

  /** Asks the server whether a transaction has finished an offset. If the lease has ended, it is lost afterwards. */
  async isDone(lease: Lease, offset: number): Promise<boolean> {
    const answer = await this.#insist((signal) => this.#leases.positions(Infinity, signal));
    const found = Array.isArray(answer) ? answer.find(({ partition }) => partition === lease.partition) : undefined;
    if (found?.generation === lease.generation && (lease.after === undefined || hasFinished(found, lease.after))) {
      const isDone = hasFinished(found, offset);
      if (isDone) lease.after = offset;
      return isDone;
    }
    this.#leases.refused(lease, answer instanceof Error ? answer : new Error("another claim, a seek or a rollback has ended the lease"));
    return false;
  }

  /** Asks the server whether a transaction is missing. It is all or nothing, so one of its offsets shows that. */
  async #isUncommitted(parts: Part[]): Promise<boolean> {
    const { lease, nextOffset, done } = parts.find(({ records }) => records.length > 0) as Part;
    return !(await this.isDone(lease, done[0]?.[0] ?? nextOffset - 1)) && !lease.lost;
  }

  async #commitAlone(move: Move): Promise<void> {
    const { lease } = move;
    if (lease.lost) return;
    let failure: unknown;
    try {
      failure = await this.#insist((signal) => this.#put(move, Infinity, signal));
    } catch (error) {
      if (move.done.length > 0 && blamesContent(error)) return this.#commitAlone({ ...move, done: [] });
      if (!hasAnyCode(error, ["unknown-topic", "unknown-partition"])) throw error;
      failure = error;
    }
    if (!(failure instanceof Error)) return confirm(move);
    // The next claim shows what is committed, and fences attempts that are still under way.
    this.#leases.refused(lease, failure);
  }

  /** Renews each lease after a third of its time. It waits for no commit longer than that, because an answer may never come. */
  async #keep(): Promise<void> {
    const { ttlMs } = this.#of.claim;
    const closed = this.#closed.signal;
    const bell = new Bell();
    while (!closed.aborted) {
      if (this.#olderThan(1 / 3).length > 0) {
        let answered = false;
        this.#renewAll(closed).then(() => {
          answered = true;
          bell.ring();
        });
        await bell.until(() => answered, ttlMs / 3);
      }
      await pause(Math.min(ttlMs / 12, 1_000), closed);
    }
  }

  async #renewAll(signal: AbortSignal): Promise<void> {
    const left = await this.#sendTogether(this.#olderThan(1 / 6).map(renewal), 0, signal).catch(() => []); // they are still due
    await Promise.all(left.map(({ lease }) => this.#renew(lease, signal)));
  }

  async #renew(lease: Lease, signal: AbortSignal): Promise<void> {
    try {
      await this.#put(renewal(lease), 0, signal);
    } catch (error) {
      // With "offset-behind", a commit of progress has overtaken this one.
      if (error instanceof OncelogError && !error.retryable && !hasCode(error, "offset-behind")) this.#leases.refused(lease, error);
    }
  }

  /** Returns the leases that were renewed longer ago than that share of their time. */
  #olderThan(share: number): Lease[] {
    return [...this.#leases.held].filter((lease) => !lease.lost && performance.now() - lease.renewedAt > share * this.#of.claim.ttlMs);
  }

  /**
   * Commits several partitions with each request. After a refusal, it sends them again without the commit that is to blame.
   * Returns the moves that have to be sent alone. All others are committed, or their leases are lost.
   */
  async #sendTogether(moves: Move[], deadline: number, signal: AbortSignal): Promise<Move[]> {
    const alone: Move[] = [];
    let unsent = moves;
    let refusals = 0;
    while (unsent.length > 1) {
      const batch = unsent.slice(0, maxCommits);
      const refusal = await this.#post(batch, deadline, signal);
      if (!refusal) unsent = unsent.slice(maxCommits);
      else if (!(await this.endFencedLeases(batch, refusal, ++refusals))) {
        const blamed = batch[blamedCommit(refusal) ?? -1];
        if (!blamed || refusal.code === "unknown-topic") break;
        alone.push(blamed);
      }
      unsent = unsent.filter((move) => !move.lease.lost && this.#leases.held.has(move.lease) && !alone.includes(move));
    }
    return [...alone, ...unsent];
  }

  /** Sends commits as one transaction, and retries it until the deadline. Returns the server's refusal, if any. */
  async #post(moves: Move[], deadline: number, signal: AbortSignal): Promise<OncelogError | undefined> {
    const body = JSON.stringify({ commits: moves.map((move) => this.#describe(move)) });
    try {
      await this.#timed(() => this.#of.server.call("POST", "/transactions", { member: "appends", deadline, body, signal }));
    } catch (error) {
      if (error instanceof OncelogError && !error.retryable) return error;
      throw error;
    }

    for (const { lease } of moves) this.#leases.renewed(lease);
    return undefined;
  }

  /** Tells the claim policy how long a write took, if it succeeds. */
  async #timed<T>(write: () => Promise<T>): Promise<T> {
    const began = performance.now();
    const answer = await write();
    const now = performance.now();
    this.#leases.policy.noteWrite(now, now - began);
    return answer;
  }

  async #put(move: Move, deadline: number, signal: AbortSignal): Promise<void> {
    const { partition, nextOffset, generation, done, within, after } = this.#describe(move);
    const request = { member: "nextOffset", deadline, body: JSON.stringify({ nextOffset, done, generation, within, after }), signal };
    await this.#timed(() => this.#of.server.call("PUT", `${this.#leases.url}/partitions/${partition}`, request));
    this.#leases.renewed(move.lease);
  }

  /** A commit adds its ranges, so it needs only those that the server has not confirmed. */
  #describe({ lease, nextOffset, done }: Move): Schemas["TransactionCommit"] {
    const { topic, consumer, commitsWithin, takesPositions } = this.#of;
    const { partition, generation, cursor } = lease;
    const within = commitsWithin && cursor ? { within: cursor.text } : {};
    const after = takesPositions && lease.after !== undefined ? { after: lease.after } : {};
    const ranges = formatRanges(changedSince(done, lease.saved?.done));
    return { topic, consumer, partition, generation, nextOffset, ...within, ...after, ...(ranges ? { done: ranges } : {}) };
  }

  /** Runs a request that goes on for a while after the worker has stopped. Returns an error that a new claim would fix. */
  async #insist<T>(request: (signal: AbortSignal) => Promise<T>): Promise<T | Error> {
    const overdue = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const unlisten = onAbort(this.#of.stop, () => {
      timer = setTimeout(() => abort(overdue, new Error("the last commit got no answer")), lastRequestMs);
    });
    try {
      return await request(overdue.signal);
    } catch (error) {
      if (!overdue.signal.aborted && !mayGoOn(error)) throw error;
      return error as Error;
    } finally {
      unlisten();
      clearTimeout(timer);
    }
  }
}

function confirm({ lease, nextOffset, done }: Move): void {
  lease.position = nextOffset;
  lease.saved = { nextOffset, done };
}

/** Tells whether a commit has failed in a way that a new claim fixes. */
function mayGoOn(error: unknown): boolean {
  if (!(error instanceof OncelogError)) return false;
  if (isTooLargeAfterLoss(error)) return true;
  const refused = !error.retryable && (error.outcome === "not-applied" || error.code === "foreign-answer");
  return !refused || hasAnyCode(error, ["consumer-fenced", "unknown-consumer", "offset-behind"]);
}
