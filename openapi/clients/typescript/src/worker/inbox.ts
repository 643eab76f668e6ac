// The pages that wait for a serial worker. They come from claims, and from reads that wait in the partitions which it keeps.
import type { Lease, Leases } from "./claim.js";
import { keepMs } from "./claim_policy.js";
import type { Bell } from "./condition.js";
import type { Subscription } from "./job.js";
import { isStale, type Page, pageOf, readPage } from "./pages.js";

/** Where writes are slow, claiming 16 partitions one after the other would take seconds. */
const maxClaims = 4;

export class Inbox {
  /** How many records to fetch at once. */
  limit: number;
  readonly #of: Subscription;
  readonly #leases: Leases;
  /** It rings when a page has come, or a claim has ended. */
  readonly #bell: Bell;
  /** Oldest first. */
  readonly #pages = new Map<Lease, Page>();
  /** The partitions that have caught up. Aborting ends the read that waits there. */
  readonly #kept = new Map<Lease, AbortController>();
  #claims = 0;
  #lastPageAt = 0;
  /**
   * True from when a partition catches up until the worker is next busy. It starts false, so a new worker claims nothing beside
   * its first page. If that page crashed the process, each restart would otherwise claim the same other partitions behind it.
   */
  #keepsUp = false;

  constructor(of: Subscription, leases: Leases, bell: Bell) {
    this.#of = of;
    this.#leases = leases;
    this.#bell = bell;
    this.limit = of.maxRecords;
  }

  get hasPages(): boolean {
    return this.#pages.size > 0;
  }

  get isClaiming(): boolean {
    return this.#claims > 0;
  }

  /** Claims partitions. A worker that gets one at a time goes on to claim more, if that has only a few records and it keeps up. */
  async claim(waitMs: number): Promise<void> {
    this.#claims++;
    const claimed = (await this.#leases.claim(this.#claimLimit(), waitMs).catch(this.#of.fail)) ?? [];
    this.#claims--;
    for (const { lease, claim, atEnd } of claimed) this.#add(lease, { ...pageOf(lease, claim), atEnd });
    this.#bell.ring();
    if (!claimed[0]?.atEnd || !this.#keepsUp || this.#leases.partitionsToClaim() > 1) return;

    const wanted = Math.min(maxClaims, this.#leases.policy.maxKept - this.#leases.held.size);
    // Parallel claims cannot list each other's leases in `keep`. If one waited through an outage, it could take over such a lease.
    while (this.#claims < wanted) void this.claim(0);
  }

  /**
   * Reads the pages again that have waited for so long that records may have been erased. If their partitions were given
   * back instead, those whose pages always come during a slow commit would never be handled.
   */
  async refresh(): Promise<void> {
    const stale = [...this.#pages].filter(([, page]) => isStale(page));
    await Promise.all(stale.map(([lease, page]) => this.#readAgain(lease, page)));
  }

  /** Removes and returns the first page that is fresh, and whose partition cannot have gone to another worker. */
  take(): { lease: Lease; page: Page } | undefined {
    for (const [lease, page] of this.#pages) {
      if (isStale(page)) continue;
      this.#pages.delete(lease);
      if (!lease.lost && !this.#leases.isOverdue(lease)) return { lease, page: this.#of.pageLimits.shorten(lease.partition, page) };
      this.#leases.drop(lease);
    }
    return undefined;
  }

  /** Waits for the next records of a partition that has caught up, unless the worker keeps enough of those. */
  async keep(lease: Lease, from: number): Promise<void> {
    if (!lease.cursor || this.#kept.size >= this.#leases.policy.maxKept) return this.#leases.drop(lease);
    this.#keepsUp = true;
    if (!this.#mayKeep(lease)) return this.#leases.drop(lease);

    const ended = new AbortController();
    this.#kept.set(lease, ended);
    lease.onLost = () => ended.abort();
    const page = await this.#awaitPage(lease, from, ended.signal).catch(() => {}); // the next claim shows what is wrong
    this.#kept.delete(lease);
    if (page && !page.trimmed && !ended.signal.aborted) this.#add(lease, page);
    else this.#leases.giveBack(lease);
  }

  /** Lets other workers have the partitions that this one is too busy for. */
  giveBackAll(): void {
    this.#keepsUp = false;
    this.#dropKept(() => true);
    for (const lease of this.#pages.keys()) this.#leases.drop(lease);
    this.#pages.clear();
    this.#leases.releaseDropped();
  }

  /** Drops the idle partitions that the worker may no longer keep. */
  reviewKept(): void {
    this.#dropKept((lease) => !this.#mayKeep(lease));
  }

  #dropKept(shouldDrop: (lease: Lease) => boolean): void {
    for (const [lease, ended] of this.#kept) {
      if (!shouldDrop(lease)) continue;
      ended.abort();
      this.#leases.drop(lease);
    }
  }

  /** A failed call lowers `limit`. While claims bring all records, that must not make the other partitions wait. */
  #claimLimit(): number {
    if (this.#leases.keepsIdle) return this.limit;
    return Math.max(this.limit, Math.min(this.#leases.partitionsToClaim(), this.#of.maxRecords));
  }

  #mayKeep(lease: Lease): boolean {
    return this.#leases.keepsIdle && !this.#leases.blocksOthers(lease);
  }

  #add(lease: Lease, page: Page): void {
    this.#lastPageAt = page.at;
    this.#pages.set(lease, page);
    this.#bell.ring();
  }

  /** Returns nothing if the topic is closed, or the worker has become idle. */
  async #awaitPage(lease: Lease, from: number, signal: AbortSignal): Promise<Page | undefined> {
    for (;;) {
      const waitMs = Math.round(this.#lastPageAt + keepMs - performance.now());
      if (waitMs <= 0) {
        this.#dropKept(() => true); // all at once, so that one request releases them
        return undefined;
      }
      const page = await readPage(this.#of, lease, { from, limit: this.limit, waitMs, deadline: 0, signal });
      if (page.nextOffset > from) return page;
      if (page.closed) return undefined;
    }
  }

  async #readAgain(lease: Lease, { from, nextOffset, records, atEnd }: Page): Promise<void> {
    const limit = atEnd ? this.limit : Math.max(1, records.length);
    const page = await readPage(this.#of, lease, { from, limit, deadline: 0, signal: this.#of.stop }).catch(() => {});
    if (!page || page.trimmed) {
      this.#pages.delete(lease);
      return this.#leases.drop(lease); // the next claim shows what is wrong
    }
    // A claim's page ends where offsets begin that are done already, and a read knows nothing of those.
    const end = Math.min(nextOffset, page.nextOffset);
    this.#pages.set(lease, atEnd ? page : { from, nextOffset: end, records: page.records.filter(({ offset }) => offset < end), at: page.at });
  }
}
