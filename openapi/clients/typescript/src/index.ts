/**
 * Write to and read from oncelog, a log that never stores a record twice, even after retries.
 * A value is a string, a Uint8Array, or anything that can be JSON. When you read it, it has the same type.
 */
import type { components, paths } from "./api.js";
import { decode, encode, partitionOf, type SendOptions, type StoredRecord } from "./record.js";
import { OncelogError, Server, type ServerOptions } from "./server.js";

/** The types of the whole HTTP API, for example for `createClient<paths>()` of openapi-fetch. */
export type { components, paths };
export { OncelogError, type SendOptions, type ServerOptions, type StoredRecord };

type Schemas = components["schemas"];

/** Where a record is stored. */
export interface Ack {
  partition: number;
  /** null for a duplicate that is so old that the server no longer knows its offset. */
  offset: number | null;
  /** An earlier attempt had already stored it. */
  duplicate: boolean;
}

/** The position of a named producer in a partition. */
export interface Place {
  /** The number of records that it has stored there, in all runs of the program. */
  nextSeq: number;
  /** The offset of the last of them. */
  lastOffset: number | null;
}

export interface ClientOptions extends ServerOptions {
  /** A name that no other running program uses. `place` then tells you what earlier runs have stored. */
  producer?: string;
}

export interface ReadOptions {
  /** Optional if the topic has only one partition. */
  partition?: number;
  /** Where to start: an offset, or -N for the last N records. Default: "earliest". */
  offset?: number | "earliest" | "latest";
  /** Wait for new records instead of stopping at the end. */
  follow?: boolean;
  /** Stops the read. */
  signal?: AbortSignal;
}

type Producer = Schemas["ProducerID"] & { partitions?: (Place & { topic: string; partition: number })[] };
type Sent = { record: string; deadline: number; resolve: (ack: Ack) => void; reject: (error: unknown) => void };

/** The records that are waiting for one partition. */
interface Lane {
  topic: string;
  partition: number;
  /** The length of a batch. */
  maxChars: number;
  waiting: Sent[];
  /** Ends when none is waiting. */
  work?: Promise<void> | undefined;
  producer?: Promise<Producer> | undefined;
  /** Of the producer. */
  place: Place;
  /** The error after which a named producer stores nothing more here. */
  failure?: unknown;
}

const start: Place = { nextSeq: 0, lastOffset: null };
const maxBatch = 1_000;
const maxBatchChars = 256 << 10;

/** Sends and reads records. Use one client for the whole program. */
export class Client {
  readonly #server: Server;
  readonly #name: string | undefined;
  readonly #topics = new Map<string, Promise<Schemas["Topic"]>>();
  readonly #lanes = new Map<string, Lane>();
  #producer: Promise<Producer> | undefined;
  #turn = 0;
  /** The program has called `place`, so no record may be missing. */
  #counted = false;
  /** The error after which no more records are taken. */
  #failure: unknown;

  constructor(url: string, options: ClientOptions = {}) {
    this.#server = new Server(url, options);
    this.#name = options.producer;
  }

  /**
   * Sends a record. The promise resolves when it is on disk. It is much faster to send many at the same time.
   * Records with the same key go to the same partition. Those without a key go to each partition in turn. If the
   * producer has a name, all go to partition 0. The records of each partition are stored in the order of the calls.
   */
  async send(topic: string, value: unknown, options: SendOptions = {}): Promise<Ack> {
    if (this.#failure) throw stopped(this.#failure);
    const deadline = this.#server.deadline();
    let record: string;
    let about: Schemas["Topic"];
    try {
      record = encode(value, options);
      about = await this.#topic(topic);
    } catch (error) {
      if (this.#counted) this.#failure ??= error; // later records must not get its sequence
      throw error;
    }
    const { partitions: count, maxBatchBytes } = about;
    let partition = 0; // of a named producer, or `place` could not count the records
    if (options.partition !== undefined) partition = options.partition;
    else if (this.#name === undefined)
      partition = options.key === undefined ? this.#turn++ % count : partitionOf(options.key, count);
    const name = `${topic}/${partition}`;
    const maxChars = Math.min(maxBatchChars, maxBatchBytes / 3); // UTF-8 has up to 3 bytes for each
    const lane = this.#lanes.get(name) ?? { topic, partition, maxChars, waiting: [], place: start };
    this.#lanes.set(name, lane);
    return new Promise((resolve, reject) => {
      lane.waiting.push({ record, deadline, resolve, reject });
      lane.work ??= this.#work(lane);
    });
  }

  /**
   * Reads a partition. `T` is the type of its values; it is not checked. Throws "position-lost" if the topic is created
   * again in the meantime, or a restore undoes records that were read.
   */
  async *read<T = unknown>(topic: string, options: ReadOptions = {}): AsyncGenerator<StoredRecord<T>, void, undefined> {
    const { follow = false, signal } = options;
    const count = options.partition === undefined ? (await this.#topic(topic)).partitions : 1;
    if (count > 1) throw new RangeError(`${topic} has ${count} partitions; say which one to read, 0 to ${count - 1}`);
    const partition = options.partition ?? 0;
    let from = `offset=${options.offset ?? "earliest"}`;
    let wait = 0; // at first, or "latest" would mean another place if the answer is lost after a long wait
    for (;;) {
      const page = await this.#server.call<Schemas["RecordList"] & { cursor?: string }>(
        "GET",
        `${path(topic, partition)}/records?${from}&limit=1000&waitMs=${wait}`,
        { member: "records", deadline: follow ? Infinity : this.#server.deadline(), signal },
      );
      for (const record of page.records) yield decode<T>(partition, record);
      from = page.cursor ? `cursor=${page.cursor}` : `offset=${page.nextOffset}`;
      if (!follow && page.nextOffset >= page.highWatermark) return;
      wait = follow ? 20_000 : 0;
      // A server that is shutting down answers at once.
      if (page.records.length === 0) await new Promise((wake) => setTimeout(wake, 100));
    }
  }

  /**
   * Returns the position of the named producer in a partition, after all records sent so far. The client claims the
   * name with the first call or the first record. Earlier clients with that name can no longer write.
   */
  async place(topic: string, partition = 0): Promise<Place> {
    if (this.#name === undefined) throw new TypeError("only a named producer has a place: new Client(url, { producer })");
    this.#counted = true;
    await this.#topic(topic); // records sent before may be waiting for it too
    const lane = this.#lanes.get(`${topic}/${partition}`);
    await lane?.work; // or the program would send their lines again
    return lane?.producer ? lane.place : this.#place(topic, partition);
  }

  async #place(topic: string, partition: number): Promise<Place> {
    const { partitions = [] } = await this.#claim();
    const state = partitions.find((p) => p.topic === topic && p.partition === partition);
    return state ? { nextSeq: state.nextSeq, lastOffset: state.lastOffset } : start;
  }

  /** Describes a topic. The server is asked only once. */
  #topic(topic: string): Promise<Schemas["Topic"]> {
    let about = this.#topics.get(topic);
    if (!about) {
      const request = { member: "partitions", deadline: this.#server.deadline() };
      about = this.#server.call("GET", `/topics/${encodeURIComponent(topic)}`, request);
      about.catch(() => this.#topics.delete(topic));
      this.#topics.set(topic, about);
    }
    return about;
  }

  /** Returns the producer id and its epoch. */
  #claim(): Promise<Producer> {
    if (!this.#producer) {
      const request = { member: "pid", deadline: this.#server.deadline() };
      this.#producer =
        this.#name === undefined
          ? this.#server.call("POST", "/producers", request)
          : this.#server.call("PUT", `/producers/${encodeURIComponent(this.#name)}`, request);
      this.#producer.catch(() => (this.#producer = undefined));
    }
    return this.#producer;
  }

  /**
   * Stores the waiting records of a lane. Records that arrive during one batch go into the next.
   * No batch is too large for the topic: if it were refused after a lost answer, its outcome would be unknown.
   */
  async #work(lane: Lane): Promise<void> {
    while (lane.waiting.length > 0) {
      let count = 1;
      let chars = lane.waiting[0]!.record.length;
      while (count < Math.min(lane.waiting.length, maxBatch)) {
        chars += lane.waiting[count]!.record.length;
        if (chars > lane.maxChars) break;
        count++;
      }
      await this.#store(lane, lane.waiting.splice(0, count));
    }
    lane.work = undefined;
  }

  /** Sends a batch until its outcome is known. Only then can the next batch be numbered. */
  async #store(lane: Lane, batch: Sent[], renumbered = false): Promise<void> {
    try {
      const answer = await this.#append(lane, batch);
      lane.place = { nextSeq: lane.place.nextSeq + batch.length, lastOffset: answer.lastOffset };
      batch.forEach(({ resolve }, i) => {
        const offset = answer.baseOffset === null ? null : answer.baseOffset + i;
        resolve({ partition: lane.partition, offset, duplicate: answer.duplicate });
      });
    } catch (error) {
      const refused = error instanceof OncelogError && error.outcome === "not-applied";
      const lost = refused && ["out-of-order-sequence", "unknown-producer-id", "producer-expired"].includes(error.code);
      if (lost && !this.#name && !renumbered) {
        this.#renumber(lane);
        return this.#store(lane, batch, true);
      }
      const badRecord = refused && [400, 413, 422].includes(error.status);
      if (badRecord && batch.length > 1) {
        // Store the others without it.
        const half = batch.length >> 1;
        await this.#store(lane, batch.slice(0, half));
        return this.#store(lane, batch.slice(half));
      }
      if (this.#name) lane.failure ??= error; // later records must not get its sequence
      else if (!badRecord) this.#renumber(lane);
      for (const { reject } of batch) reject(error);
    }
  }

  async #append(lane: Lane, batch: Sent[]): Promise<Schemas["AppendResponse"]> {
    if (lane.failure) throw stopped(lane.failure);
    if (!lane.producer) {
      const producer = this.#claim();
      await producer;
      lane.producer = producer;
      lane.place = this.#name ? await this.#place(lane.topic, lane.partition) : start;
    }
    const { pid, epoch } = await lane.producer;
    const records = batch.map(({ record }) => record).join();
    return this.#server.call("POST", `${path(lane.topic, lane.partition)}/batches`, {
      member: "nextSeq",
      deadline: batch.at(-1)!.deadline,
      body: `{"pid":${pid},"epoch":${epoch},"baseSeq":${lane.place.nextSeq},"records":[${records}]}`,
    });
  }

  /** Starts again at 0 with a new producer id, so that requests still on their way cannot interfere. */
  #renumber(lane: Lane): void {
    if (this.#producer === lane.producer) this.#producer = undefined;
    lane.producer = undefined;
  }
}

function stopped(failure: unknown): OncelogError {
  const detail = `an earlier record has failed: ${(failure as Error).message}`;
  return new OncelogError({ code: "stopped", detail, outcome: "not-applied", retryable: false });
}

const path = (topic: string, partition: number) => `/topics/${encodeURIComponent(topic)}/partitions/${partition}`;
