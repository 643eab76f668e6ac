// How many partitions a worker claims at once, and whether it keeps those that have caught up.
//
// A kept partition needs no claim, which is a durable write, but costs a read for each page. With many busy partitions, one
// claim that brings the pages of all of them is cheaper. The policy does no I/O and has no clock: callers pass the time.

/** A worker releases the partitions that it keeps when it has had no record for so long. */
export const keepMs = 5_000;
/** A worker that has been busy for so long leaves its other partitions to other workers. */
export const busyMs = 250;
/** Up to so many partitions, a slow handler claims one at a time, so that other workers get their share. */
export const fewPartitions = 64;

const maxPartitionsPerClaim = 256;
const defaultClaimBytes = 1 << 20;
const maxClaimBytes = 4 << 20;
/** A handler is fast if its `recentPages` took less than this on average. */
const fastPageMs = 2;
const recentPages = 32;
const fastWriteMs = 20;
/** For how long the duration of a write is remembered. */
const writeMemoryMs = 60_000;
/** Traffic is heavy if so many pages come within a second, from at least so many partitions. */
const heavyTraffic = { pages: 100, partitions: 3 };

export class ClaimPolicy {
  /** How many idle partitions this worker may keep. */
  readonly maxKept: number;
  readonly #maxKeptByProgram: number;
  readonly #pageDurations: number[] = [];
  /** The writes that no later write was faster than. The first is the oldest and the fastest. */
  #writes: { ms: number; at: number }[] = [];
  /** When each partition was last claimed, oldest first. */
  readonly #claimedAt = new Map<number, number>();
  /** The last pages of a serial worker, oldest first. */
  readonly #pages: { partition: number; at: number }[] = [];
  #maxBytes = defaultClaimBytes;
  #hasManyPartitions = false;
  #hadSlowCall = false;
  #keepsNoneUntil = -Infinity;

  /** The `workers` of one program share the number of partitions that it may keep. */
  constructor(maxKeptByProgram: number, workers: number) {
    this.#maxKeptByProgram = maxKeptByProgram;
    this.maxKept = maxKeptByProgram / workers;
  }

  /** Returns as many partitions as the handler gets through in about the time that another claim would take. */
  partitionsToClaim(now: number, freePlaces: number): number {
    const pageMs = this.#pageMs();
    const mayClaimSeveral = pageMs < fastPageMs || this.#hasManyPartitions;
    if (!mayClaimSeveral || this.#hadSlowCall || freePlaces === 0) return 1;

    const budgetMs = Math.min(Math.max(fastWriteMs, this.#writeMs(now)), busyMs / 2);
    return Math.max(1, Math.min(Math.floor((freePlaces * budgetMs) / pageMs), maxPartitionsPerClaim));
  }

  keepsIdlePartitions(now: number): boolean {
    return now >= this.#keepsNoneUntil;
  }

  /** The `maxBytes` of the next claim. */
  get maxBytes(): number {
    return this.#maxBytes;
  }

  /** Tells whether a response may have had no room for the next record. */
  isNearlyFull(chars: number): boolean {
    return chars >= this.#maxBytes / 2;
  }

  /**
   * Lets claims grow while they bring all records and each waits for a slow write, or the worker falls behind. A late or
   * failed claim undoes that, because on a slow network a large response could outlast its leases.
   */
  noteResponse(now: number, chars: number, wasPrompt: boolean): void {
    if (!wasPrompt || this.keepsIdlePartitions(now) || this.#writeMs(now) < fastWriteMs) this.#maxBytes = defaultClaimBytes;
    else if (this.isNearlyFull(chars)) this.#maxBytes = Math.min(2 * this.#maxBytes, maxClaimBytes);
  }

  noteClaimSent(): void {
    this.#hadSlowCall = false;
  }

  /** Notes the partitions that a claim has brought, and how many the worker now holds. */
  noteClaimed(now: number, partitions: number[], held: number): void {
    for (const partition of partitions) {
      this.#claimedAt.delete(partition);
      this.#claimedAt.set(partition, now);
      if (partition >= fewPartitions) this.#hasManyPartitions = true;
    }
    for (const [partition, at] of this.#claimedAt) {
      if (at > now - keepMs) break;
      this.#claimedAt.delete(partition);
    }

    // A program's workers can keep a small topic between them. If one released all its partitions for exceeding its share,
    // the others would exceed theirs, and even light traffic would then need a claim for each record.
    const limit = this.#hasManyPartitions ? this.maxKept : this.#maxKeptByProgram;
    if (Math.max(held, this.#claimedAt.size) > limit) this.#keepsNoneUntil = now + keepMs;
  }

  /** Notes how long a serial worker's handler took for a page. */
  notePage(now: number, partition: number, ms: number): void {
    this.#noteDuration(ms);
    if (this.#pages.push({ partition, at: now }) > heavyTraffic.pages) this.#pages.shift();

    const claimsAreCheap = this.#pageMs() < fastPageMs && this.#writeMs(now) < fastWriteMs;
    if (claimsAreCheap && this.#isTrafficHeavy(now)) this.#keepsNoneUntil = now + keepMs;
  }

  /** Notes how long a call of a concurrent worker took. The calls of a page run in parallel, so each counts as a page. */
  noteConcurrentCall(ms: number): void {
    this.#noteDuration(ms);
    if (ms >= busyMs) this.noteSlowCall();
  }

  /** Notes that a call has taken `busyMs`. */
  noteSlowCall(): void {
    this.#hadSlowCall = true;
  }

  /** Notes how long a successful commit or transaction took. */
  noteWrite(now: number, ms: number): void {
    this.#writes = this.#writes.filter((write) => write.ms < ms && write.at > now - writeMemoryMs);
    this.#writes.push({ ms, at: now });
  }

  #noteDuration(ms: number): void {
    if (this.#pageDurations.push(ms) > recentPages) this.#pageDurations.shift();
  }

  #pageMs(): number {
    const durations = this.#pageDurations;
    return durations.length === 0 ? Infinity : durations.reduce((sum, ms) => sum + ms) / durations.length;
  }

  /** Returns the fastest recent write, because a busy worker is late to see responses, and so measures slow ones. */
  #writeMs(now: number): number {
    return this.#writes.find(({ at }) => at > now - writeMemoryMs)?.ms ?? Infinity;
  }

  #isTrafficHeavy(now: number): boolean {
    const oldest = this.#pages.at(-heavyTraffic.pages);
    if (!oldest || now - oldest.at >= 1_000) return false;

    const partitions = new Set<number>();
    return this.#pages.some(({ partition }) => partitions.add(partition).size >= heavyTraffic.partitions);
  }
}
