// The records that `send` has taken and that have no outcome yet: how much they hold, and who waits for them.
import { hasCode, invalid, OncelogError } from "../errors.js";
import type { Ack, Outgoing } from "../record.js";
import { onExit } from "../runtime/process.js";
import type { Server } from "../server.js";

/** A record without an outcome. */
export interface PendingRecord {
  record: Outgoing;
  deadline: number;
  /** How many records were taken before it. */
  number: number;
  result: Promise<Ack>;
  resolve: (ack: Ack) => void;
  reject: (error: unknown) => void;
}

/** Somebody who waits for the records before a number, of one topic or of all. */
interface FlushWaiter {
  topic: string | undefined;
  before: number;
  remaining: number;
  errors: unknown[];
  end: () => void;
}

/** About what a record holds besides its text, so that tiny records are bounded too. */
const overheadBytes = 256;

/** A full backlog that has not moved for so many ticks is stalled. A program that blocks the event loop causes only one. */
const stallTicks = 10;
const tickMs = 100;

const sizeOf = (record: Outgoing) => record.json.length + overheadBytes;

export class SendBuffer {
  readonly #server: Server;
  readonly #maxBytes: number;
  /** The number of records, by topic. */
  readonly #counts = new Map<string, number>();
  readonly #waiters = new Set<FlushWaiter>();
  #bytes = 0;
  #accepted = 0;
  /** The first error since the last flush. */
  #unreported: { error: unknown } | undefined;
  /** The first error of each topic since it was last settled. */
  readonly #firstErrors = new Map<string, unknown>();
  #ticker: ReturnType<typeof setInterval> | undefined;
  #ticks = 0;
  #unlisten = () => {};

  constructor(server: Server, maxBytes = 32 << 20) {
    if (!(maxBytes > 0)) throw invalid("bufferBytes must be a number above 0");
    this.#server = server;
    this.#maxBytes = maxBytes;
  }

  /**
   * Takes a record, or throws "blocked". Nothing can make a caller wait here, and a program may well send a million
   * records before it awaits the first. So the bound holds only while the server takes none.
   */
  add(record: Outgoing): PendingRecord {
    const bytes = this.#bytes + sizeOf(record);
    if (this.#bytes === 0) this.#unlisten = onExit(() => this.#warnOfUnstoredRecords());
    else if (bytes > this.#maxBytes) this.#checkProgress();
    this.#bytes = bytes;
    this.#counts.set(record.topic, (this.#counts.get(record.topic) ?? 0) + 1);
    let resolve!: PendingRecord["resolve"];
    let reject!: PendingRecord["reject"];
    const result = new Promise<Ack>((...ends) => {
      [resolve, reject] = ends;
    });
    return { record, deadline: this.#server.deadline(), number: this.#accepted++, result, resolve, reject };
  }

  resolve(pending: PendingRecord, ack: Ack): void {
    pending.resolve(ack);
    this.#remove(pending);
  }

  reject(pending: PendingRecord, error: unknown): void {
    pending.reject(error);
    this.noteError(pending.record.topic, error);
    for (const waiter of this.#waiters) {
      if (!covers(waiter, pending)) continue;
      waiter.errors.push(error);
      // A flush throws the error. Otherwise it would end the program as an unhandled rejection, although it is caught.
      if (waiter.topic === undefined) pending.result.catch(() => {});
    }
    this.#remove(pending);
  }

  /** Removes and rejects the records whose deadline is before a time. The queue must have the oldest record first. */
  rejectOverdue(queue: PendingRecord[], time: number, error: unknown): PendingRecord[] {
    const firstInTime = queue.findIndex(({ deadline }) => deadline >= time);
    const overdue = queue.splice(0, firstInTime < 0 ? queue.length : firstInTime);
    for (const pending of overdue) this.reject(pending, error);
    return overdue;
  }

  /** Notes an error for the next flush, and for whoever closes the topic. */
  noteError(topic: string, error: unknown): void {
    this.#unreported ??= { error };
    if (hasCode(error, "topic-closed")) this.#firstErrors.delete(topic);
    else if (!this.#firstErrors.has(topic)) this.#firstErrors.set(topic, error);
  }

  /** Waits for the records that were sent to a topic so far. Returns their errors, after the topic's first since the last call. */
  async flushTopic(topic: string): Promise<unknown[]> {
    const errors = await this.#waitForRecords(topic);
    if (this.#firstErrors.has(topic)) errors.unshift(this.#firstErrors.get(topic));
    this.#firstErrors.delete(topic);
    return errors;
  }

  /** Waits for the records that were sent so far, to one topic or to all, and returns their errors. */
  #waitForRecords(topic?: string): Promise<unknown[]> {
    const remaining = topic === undefined ? this.#count() : (this.#counts.get(topic) ?? 0);
    const errors: unknown[] = [];
    return new Promise((resolve) => {
      if (remaining === 0) resolve(errors);
      else this.#waiters.add({ topic, before: this.#accepted, remaining, errors, end: () => resolve(errors) });
    });
  }

  /** Waits for all records that were sent so far. Throws the first error since the last flush. */
  async flush(): Promise<void> {
    const errors = await this.#waitForRecords();
    if (this.#unreported) errors.unshift(this.#unreported.error); // a flush at the same time may have taken it
    this.#unreported = undefined;
    if (errors.length > 0) throw errors[0];
  }

  #remove(pending: PendingRecord): void {
    const { topic } = pending.record;
    const others = (this.#counts.get(topic) ?? 0) - 1;
    if (others > 0) this.#counts.set(topic, others);
    else this.#counts.delete(topic);
    this.#bytes -= sizeOf(pending.record);
    if (this.#bytes === 0) this.#unlisten();
    if (this.#ticker !== undefined) clearInterval(this.#ticker);
    this.#ticker = undefined;
    this.#ticks = 0;
    if (this.#waiters.size === 0) return;
    for (const waiter of this.#waiters) {
      if (!covers(waiter, pending) || --waiter.remaining > 0) continue;
      this.#waiters.delete(waiter);
      waiter.end();
    }
  }

  /** Throws if the server fails requests, or has been silent since the backlog became full. */
  #checkProgress(): void {
    this.#ticker ??= setInterval(() => this.#ticks++, tickMs);
    if (!this.#server.failing && this.#ticks < stallTicks) return;
    const detail = `this record was not sent, because the server is not taking records, and those that wait for it fill bufferBytes (${this.#maxBytes})`;
    throw new OncelogError({ code: "blocked", detail, outcome: "not-applied", retryable: true });
  }

  #count(): number {
    let count = 0;
    for (const each of this.#counts.values()) count += each;
    return count;
  }

  #warnOfUnstoredRecords(): void {
    const count = this.#count();
    console.warn(`oncelog: the program has ended, and ${count} ${count === 1 ? "record" : "records"} may not be stored; await flush() before it exits`);
  }
}

const covers = ({ topic, before }: FlushWaiter, { record, number }: PendingRecord) => number < before && (topic === undefined || topic === record.topic);
