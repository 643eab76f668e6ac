// The records that `send` has taken and that have no outcome yet: how much they hold, and who waits for them.
import { hasCode, invalid, OncelogError } from "../errors.js";
import type { Ack, Outgoing } from "../record.js";
import { onExit } from "../runtime/process.js";
import type { Server } from "../server.js";

/** A record without an outcome. */
export interface Sent {
  record: Outgoing;
  deadline: number;
  /** How many records were taken before it. */
  number: number;
  outcome: Promise<Ack>;
  resolve: (ack: Ack) => void;
  reject: (error: unknown) => void;
}

/** Somebody who waits for the records before a number, of one topic or of all. */
interface Watch {
  topic: string | undefined;
  before: number;
  left: number;
  errors: unknown[];
  end: () => void;
}

/** About what a record holds besides its text, so that tiny records are bounded too. */
const overheadBytes = 256;

/** A full backlog that has not moved for so many ticks is stalled. A program that blocks the event loop causes only one. */
const stallTicks = 10;
const tickMs = 100;

const sizeOf = (record: Outgoing) => record.json.length + overheadBytes;

export class Backlog {
  readonly #server: Server;
  readonly #maxBytes: number;
  /** The number of records, by topic. */
  readonly #counts = new Map<string, number>();
  readonly #watches = new Set<Watch>();
  #bytes = 0;
  #taken = 0;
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
  add(record: Outgoing): Sent {
    const bytes = this.#bytes + sizeOf(record);
    if (this.#bytes === 0) this.#unlisten = onExit(() => this.#warn());
    else if (bytes > this.#maxBytes) this.#checkProgress();
    this.#bytes = bytes;
    this.#counts.set(record.topic, (this.#counts.get(record.topic) ?? 0) + 1);
    let resolve!: Sent["resolve"];
    let reject!: Sent["reject"];
    const outcome = new Promise<Ack>((...ends) => {
      [resolve, reject] = ends;
    });
    return { record, deadline: this.#server.deadline(), number: this.#taken++, outcome, resolve, reject };
  }

  resolve(sent: Sent, ack: Ack): void {
    sent.resolve(ack);
    this.#remove(sent);
  }

  reject(sent: Sent, error: unknown): void {
    sent.reject(error);
    this.report(sent.record.topic, error);
    for (const watch of this.#watches) {
      if (!covers(watch, sent)) continue;
      watch.errors.push(error);
      // A flush throws the error. Otherwise it would end the program as an unhandled rejection, although it is caught.
      if (watch.topic === undefined) sent.outcome.catch(() => {});
    }
    this.#remove(sent);
  }

  /** Removes and rejects the records whose deadline is before a time. The queue must have the oldest record first. */
  rejectOverdue(queue: Sent[], time: number, error: unknown): Sent[] {
    const firstInTime = queue.findIndex(({ deadline }) => deadline >= time);
    const overdue = queue.splice(0, firstInTime < 0 ? queue.length : firstInTime);
    for (const sent of overdue) this.reject(sent, error);
    return overdue;
  }

  /** Notes an error for the next flush, and for whoever closes the topic. */
  report(topic: string, error: unknown): void {
    this.#unreported ??= { error };
    if (hasCode(error, "topic-closed")) this.#firstErrors.delete(topic);
    else if (!this.#firstErrors.has(topic)) this.#firstErrors.set(topic, error);
  }

  /** Waits for the records that were sent to a topic so far. Returns their errors, after the topic's first since the last call. */
  async settle(topic: string): Promise<unknown[]> {
    const errors = await this.#watch(topic);
    if (this.#firstErrors.has(topic)) errors.unshift(this.#firstErrors.get(topic));
    this.#firstErrors.delete(topic);
    return errors;
  }

  /** Waits for the records that were sent so far, to one topic or to all, and returns their errors. */
  #watch(topic?: string): Promise<unknown[]> {
    const left = topic === undefined ? this.#count() : (this.#counts.get(topic) ?? 0);
    const errors: unknown[] = [];
    return new Promise((resolve) => {
      if (left === 0) resolve(errors);
      else this.#watches.add({ topic, before: this.#taken, left, errors, end: () => resolve(errors) });
    });
  }

  /** Waits for all records that were sent so far. Throws the first error since the last flush. */
  async flush(): Promise<void> {
    const errors = await this.#watch();
    if (this.#unreported) errors.unshift(this.#unreported.error); // a flush at the same time may have taken it
    this.#unreported = undefined;
    if (errors.length > 0) throw errors[0];
  }

  #remove(sent: Sent): void {
    const { topic } = sent.record;
    const others = (this.#counts.get(topic) ?? 0) - 1;
    if (others > 0) this.#counts.set(topic, others);
    else this.#counts.delete(topic);
    this.#bytes -= sizeOf(sent.record);
    if (this.#bytes === 0) this.#unlisten();
    if (this.#ticker !== undefined) clearInterval(this.#ticker);
    this.#ticker = undefined;
    this.#ticks = 0;
    if (this.#watches.size === 0) return;
    for (const watch of this.#watches) {
      if (!covers(watch, sent) || --watch.left > 0) continue;
      this.#watches.delete(watch);
      watch.end();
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

  #warn(): void {
    const count = this.#count();
    console.warn(`oncelog: the program has ended, and ${count} ${count === 1 ? "record" : "records"} may not be stored; await flush() before it exits`);
  }
}

const covers = ({ topic, before }: Watch, { record, number }: Sent) => number < before && (topic === undefined || topic === record.topic);
