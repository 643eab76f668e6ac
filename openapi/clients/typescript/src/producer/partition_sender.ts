// The records of one partition, from `send` to their outcome. These rules keep each record once and in order:
//
// - Up to five batches are in flight, counted from the oldest that has no outcome. The server remembers no more.
// - Only the oldest is ever sent again. After a failure, nothing new is sent until the lane has caught up.
// - A batch that was sent gets other numbers only if it cannot be stored under its old ones, because a batch before it
//   is missing for good.
import { blamesContent, hasAnyCode, hasCode, isRefusal, isTooLargeAfterLoss, OncelogError, stopped } from "../errors.js";
import { type Attempt, path, pause, type Request, retryDelayMs, type Schemas, type Server } from "../server.js";
import type { TopicMetadata, Topics } from "../topics.js";
import type { PendingRecord, SendBuffer } from "./buffer.js";
import type { BatchAck, Combiner } from "./combiner.js";
import { gather } from "./gather.js";
import { countKeptRecords, reportLoss } from "./losses.js";
import { collisionCodes, initialPosition, newIdCodes, type Place, type ProducerId, type ProducerIds } from "./producer_id.js";

/** What the lanes of a client share. */
export interface SenderContext {
  server: Server;
  combiner: Combiner;
  topics: Topics;
  buffer: SendBuffer;
  /** Returns the error that the program gets for a failed batch. */
  explain(sender: PartitionSender, error: unknown): unknown;
  ids: ProducerIds;
  /** Called for the first failed batch of a named producer, after which the lane sends no more. */
  onStopped(sender: PartitionSender, error: unknown): void;
  /** Called when a lane has no more records, and its topic is closed. */
  onClosed(sender: PartitionSender): Promise<void>;
}

interface InflightBatch {
  records: PendingRecord[];
  /** Its records have never been sent, under any numbers. */
  isNew?: boolean;
  /** Its first request under its present numbers; undefined if it has had none. */
  firstAttempt?: FirstAttempt | undefined;
}

interface FirstAttempt {
  request: Request;
  attempt: Promise<Attempt<BatchAck>>;
  /** It was sent before the batch ahead of it had an outcome. */
  isPipelined: boolean;
  failed: boolean;
}

const maxInFlight = 5;
const maxBatchRecords = 1_000;
const maxBatchChars = 512 << 10;
/** Kafka has no higher epoch. */
const maxEpoch = 32_766;

export class PartitionSender {
  readonly topic: string;
  readonly partition: number;
  /** After the last batch that is stored; undefined before the first is sent. */
  position: Place | undefined;
  /** Ends when all records have an outcome. */
  running: Promise<void> | undefined;
  readonly #context: SenderContext;
  readonly #inKafka: boolean;
  /** Only a batch of a single record can be too large for the topic. */
  readonly #maxChars: number;
  /** The records that are in no batch yet, and their length. */
  readonly #waiting: PendingRecord[] = [];
  #waitingChars = 0;
  /** The batches without an outcome, oldest first. */
  readonly #inflight: InflightBatch[] = [];
  #producerId: ProducerId | undefined;
  /** A request for an id has failed since the last batch was stored. */
  #idRequestFailed = false;
  /** How often the oldest batch has been given a new id. */
  #renumberings = 0;
  /** The error after which a named producer stores nothing more here. */
  #failure: unknown;
  /** The topic has refused the last batch for that reason. */
  #isTopicClosed = false;
  /**
   * False if the last batch has failed, or if the topic may be missing, because a combined request does not create it. The next
   * batch is then sent alone, so that its failure does not pause combining for the other partitions.
   */
  #expectsSuccess: boolean;

  constructor(context: SenderContext, topic: string, partition: number, { maxBatchBytes, inKafka }: TopicMetadata) {
    this.#context = context;
    this.#inKafka = inKafka;
    this.topic = topic;
    this.partition = partition;
    this.#maxChars = Math.min(maxBatchChars, maxBatchBytes / 3); // UTF-8 has up to 3 bytes for each
    this.#expectsSuccess = context.topics.exists(topic);
  }

  add(pending: PendingRecord): void {
    this.#waiting.push(pending);
    this.#waitingChars += pending.record.json.length;
    this.running ??= this.#run();
    this.#sendAhead();
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      await gather(() => this.#waiting.length, maxBatchRecords);
      this.#inflight.push(this.#takeBatch());
      for (let oldest = this.#inflight[0]; oldest; oldest = this.#inflight[0]) {
        try {
          this.#completeOldest(oldest, await this.#sendWithRetries(oldest));
        } catch (error) {
          await this.#recover(oldest, error);
        }
      }
    }
    this.running = undefined;
    if (this.#isTopicClosed) await this.#context.onClosed(this);
  }

  /** Makes a batch of the first waiting records. */
  #takeBatch(): InflightBatch {
    let count = 0;
    let chars = 0;
    for (const { record } of this.#waiting) {
      if (count === maxBatchRecords || (count > 0 && chars + record.json.length > this.#maxChars)) break;
      chars += record.json.length;
      count++;
    }
    this.#waitingChars -= chars;
    return { records: this.#waiting.splice(0, count), isNew: true };
  }

  /** Sends full batches behind those in flight. Fewer records wait for the answers, so that they share one request. */
  #sendAhead(): void {
    const inflight = this.#inflight;
    while (this.#waiting.length >= maxBatchRecords || this.#waitingChars > this.#maxChars) {
      if (inflight.length === 0 || inflight.length >= maxInFlight || inflight.some(({ firstAttempt }) => !firstAttempt || firstAttempt.failed)) return;
      // On a thin line, a batch could arrive long before the one ahead of it, be refused, and have to be sent again.
      // The size of the last batch serves as the estimate for the next one. The upload budget grows with the sizes that
      // were really sent, so it might never have room for a higher estimate.
      if (!this.#context.server.uplink.canSpare(inflight.at(-1)?.firstAttempt?.request.body?.length ?? 0)) return;
      if (!this.#context.ids.isOwn(this.#producerId)) return;
      const batch = this.#takeBatch();
      batch.firstAttempt = this.#sendOnce(batch, inflight);
      inflight.push(batch);
    }
  }

  /** Numbers a batch to follow those `ahead` of it, and sends it once. */
  #sendOnce(batch: InflightBatch, ahead: InflightBatch[]): FirstAttempt {
    const { records, isNew = false } = batch;
    const baseSeq = ahead.reduce((seq, earlier) => seq + earlier.records.length, this.#nextSeq);
    const json = records.map(({ record }) => record.json).join();
    const body = `{"pid":${this.#producerId?.pid},"epoch":${this.#producerId?.epoch},"baseSeq":${baseSeq},"records":[${json}]}`;
    const request = { member: "nextSeq", deadline: 0, upload: true, body, bookmark: records.at(-1)?.record.bookmark };
    const numbered = { topic: this.topic, partition: this.partition, baseSeq, count: records.length, url: this.#url, request };

    const isPipelined = ahead.length > 0;
    const mayCombine = isNew && !isPipelined && this.#expectsSuccess;
    const firstAttempt = { request, attempt: this.#context.combiner.attempt(numbered, mayCombine), isPipelined, failed: false };
    batch.isNew = false;
    firstAttempt.attempt.then((attempt) => {
      firstAttempt.failed = "error" in attempt;
    });
    return firstAttempt;
  }

  /** Sends the oldest batch until it is stored, is refused, or has been tried for too long. */
  async #sendWithRetries(oldest: InflightBatch): Promise<BatchAck> {
    if (!this.#inflight.some(({ firstAttempt }) => firstAttempt)) await this.#ensureProducerId();
    oldest.firstAttempt ??= this.#sendOnce(oldest, []);
    this.#sendAhead();
    const { request, isPipelined } = oldest.firstAttempt;
    const attempt = await oldest.firstAttempt.attempt;
    if ("answer" in attempt) return attempt.answer;
    // An early batch may have been refused only because it came before its turn.
    const counted = isPipelined && isRefusal(attempt.error) ? undefined : attempt;
    return this.#context.server.call("POST", this.#url, { ...request, deadline: this.#deadline }, counted);
  }

  /** Gets a producer id if the lane needs one. No batch has been sent under its present numbers. */
  async #ensureProducerId(): Promise<void> {
    const { ids, topics } = this.#context;
    if (this.#failure) throw stopped(this.#failure);
    if (ids.isOwn(this.#producerId)) return;
    this.#discardId();

    const deadline = this.#deadlineForId();
    try {
      // The server could take the numbers of a new lane for a retry.
      if ((await topics.get(this.topic, { deadline })).closedAt) throw topicClosedError(this.topic);
      const producerId = await ids.current(deadline);
      this.position = await ids.startPosition(this.topic, this.partition, deadline);
      this.#producerId = producerId;
    } catch (error) {
      this.#idRequestFailed = true;
      if (ids.name === undefined) this.#rejectOverdue(error); // a named producer stops, which fails all of its records
      throw error;
    }
  }

  /**
   * Records can use up their time without an outage, behind other batches or while the program is paused. The request
   * then gets a new deadline, or one lost response would fail them all. That happens only once in an outage.
   */
  #deadlineForId(): number {
    const mayHaveWaited = this.#nextSeq > 0 || this.#deadline < performance.now();
    return mayHaveWaited && !this.#idRequestFailed ? this.#context.server.deadline() : this.#deadline;
  }

  /** Fails the waiting records whose time is up. Otherwise each of their batches would wait for a timeout of its own. */
  #rejectOverdue(error: unknown): void {
    const overdue = this.#context.buffer.rejectOverdue(this.#waiting, performance.now(), error);
    for (const { record } of overdue) this.#waitingChars -= record.json.length;
  }

  #completeOldest(oldest: InflightBatch, ack: BatchAck): void {
    this.#inflight.shift();
    this.#isTopicClosed = this.#idRequestFailed = false;
    this.#renumberings = 0;
    this.#expectsSuccess = true;
    this.position = { nextSeq: this.#nextSeq + oldest.records.length, lastOffset: ack.lastOffset };
    this.#acknowledge(oldest, ack);
  }

  #acknowledge({ records }: InflightBatch, { baseOffset, duplicate }: BatchAck): void {
    records.forEach((pending, i) => {
      this.#context.buffer.resolve(pending, { partition: this.partition, offset: baseOffset === null ? null : baseOffset + i, duplicate });
    });
  }

  #reject({ records }: InflightBatch, error: unknown): void {
    const { ids, topics, explain, onStopped } = this.#context;
    const explained = explain(this, error);
    if (ids.name === undefined) topics.noteFailedWrite(this.topic, this.partition, error);
    else if (error === this.#failure) onStopped(this, explained);

    for (const pending of records) this.#context.buffer.reject(pending, explained);
  }

  /** Goes on after the oldest batch has failed, in a way that sending it again cannot fix. */
  async #recover(oldest: InflightBatch, error: unknown): Promise<void> {
    const { records } = oldest;
    this.#expectsSuccess = false;
    if (error instanceof OncelogError) {
      this.#warnOfLoss(error);
      const { code, problem } = error;
      if (code === "producer-expired" && typeof problem?.lastSeq === "number" && problem.lastEpoch === this.#producerId?.epoch) {
        // The server has said how far the producer had come, and takes no more from it.
        if (problem.lastSeq >= this.#nextSeq + records.length - 1) return this.#completeOldest(oldest, { baseOffset: null, lastOffset: null, duplicate: true });
        error.outcome = "not-applied";
      }
      // If a proxy has repeated an early request, one copy may have been refused, and the other stored when its turn came.
      if (oldest.firstAttempt?.isPipelined && error.retryable && !newIdCodes.includes(code)) error.outcome = "unknown";
      if (isTooLargeAfterLoss(error) && (await this.#isOldestMissing())) error.outcome = "not-applied";
    }
    if (!isBadContent(error) || records.length === 1) return this.#abandon(oldest, error);

    // Store the others without the bad record. The halves keep their numbers, and so do the batches behind them.
    const half = records.length >> 1;
    this.#inflight.splice(0, 1, { records: records.slice(0, half) }, { records: records.slice(half) });
  }

  /** Warns if a refusal of the oldest batch shows fewer records than were acknowledged. A named producer fails instead. */
  #warnOfLoss(refusal: OncelogError): void {
    if (!this.#producerId || this.#context.ids.name !== undefined) return;

    const kept = countKeptRecords(refusal, this.#producerId.epoch, this.#inKafka);
    if (kept !== undefined && kept < this.#nextSeq) reportLoss(this.#producerId, this.topic, this.partition, this.#nextSeq - kept);
  }

  /** Asks the server whether the lane's sequence still ends before the oldest batch. Returns false if it cannot tell. */
  async #isOldestMissing(): Promise<boolean> {
    if (!this.#producerId) return false;
    const { server } = this.#context;
    const { pid, epoch } = this.#producerId;
    const url = path("topics", this.topic, "partitions", this.partition, "producers", pid);
    const endsBeforeOldest = (lastEpoch: number, lastSeq: number) => lastEpoch < epoch || (lastEpoch === epoch && lastSeq < this.#nextSeq);

    try {
      const state = await server.call<Schemas["PartitionProducer"]>("GET", url, { member: "lastSeq", deadline: server.deadline() });
      return endsBeforeOldest(state.epoch, state.lastSeq);
    } catch (error) {
      if (!(error instanceof OncelogError)) return false;

      // An expired producer has no state, but may have stored the batch. The refusal then says how far it had come.
      const { expiredAt, lastEpoch, lastSeq } = error.problem ?? {};
      if (expiredAt) return typeof lastEpoch === "number" && typeof lastSeq === "number" && endsBeforeOldest(lastEpoch, lastSeq);
      return this.#nextSeq === 0 && hasAnyCode(error, ["unknown-producer-id", "unknown-topic"]);
    }
  }

  /** Leaves the numbers of the oldest batch unused. It fails, unless a new id can help. */
  async #abandon(oldest: InflightBatch, error: unknown): Promise<void> {
    const undecidedBatches = await this.#removeUndecidedBatches(error);
    this.#isTopicClosed = hasCode(error, "topic-closed");
    this.#endSequence(error);
    const mayRenumber = !this.#failure && undecidedBatches.length === 0 && blamesSequence(error);
    if (mayRenumber && (await this.#waitToRenumber())) return;

    this.#renumberings = 0;
    this.#inflight.shift();
    this.#reject(oldest, error);
    for (const { batch, attempt } of undecidedBatches) {
      if (attempt && "answer" in attempt) this.#acknowledge(batch, attempt.answer);
      else this.#reject(batch, undecidedError(error));
    }
  }

  /**
   * Returns false if the oldest batch has no time left for another id. One may not be enough: the lane gets the id that
   * another lane has asked for, and a rollback may have lost that one too.
   */
  async #waitToRenumber(): Promise<boolean> {
    const earlier = this.#renumberings++;
    if (earlier === 0) return true;

    const delayMs = retryDelayMs(earlier - 1);
    if (performance.now() + delayMs > this.#deadline) return false;
    await pause(delayMs);
    return true;
  }

  /** Makes sure that no later batch gets the numbers of one that has failed with `error`. */
  #endSequence(error: unknown): void {
    const { ids } = this.#context;
    for (const batch of this.#inflight) batch.firstAttempt = undefined;
    if (ids.name !== undefined) this.#failure ??= error; // a name has only one sequence
    else if (hasAnyCode(error, collisionCodes)) ids.noteCopy();
    else if (hasAnyCode(error, [...newIdCodes, "forbidden"])) this.#discardId();
    else this.#bumpEpoch();
  }

  /**
   * Waits for the answers to the batches behind the oldest, which has failed with `error`. If one of them may be stored,
   * new numbers could store it twice, so it removes them from the flight and returns them.
   */
  async #removeUndecidedBatches(error: unknown): Promise<{ batch: InflightBatch; attempt: Attempt<BatchAck> | undefined }[]> {
    const behind = await Promise.all(this.#inflight.slice(1).map(async (batch) => ({ batch, attempt: await batch.firstAttempt?.attempt })));
    const mayBeStored = (attempt: Attempt<BatchAck>) =>
      "answer" in attempt || !isRefusal(error) || (hasAnyCode(error, collisionCodes) && !isRefusal(attempt.error));
    if (!behind.some(({ attempt }) => attempt && mayBeStored(attempt))) return [];

    this.#inflight.length = 1;
    return behind;
  }

  /**
   * Starts again at 0 under the next epoch. A request that is still on its way can then not be stored after newer records.
   * A new id would not do: the server learns of an epoch only from a batch that it stores, so a record that was given up
   * before this failure could still be stored under the old id.
   */
  #bumpEpoch(): void {
    if (this.#producerId && this.#producerId.epoch < maxEpoch) this.#producerId = { ...this.#producerId, epoch: this.#producerId.epoch + 1 };
    else this.#discardId();
    this.position = initialPosition;
  }

  /** Starts again at 0 under a new id, for when the old one is of no more use. */
  #discardId(): void {
    if (this.#producerId) this.#context.ids.discard(this.#producerId);
    this.#producerId = undefined;
  }

  /** The batches behind the oldest end with it, so it is tried for as long as the newest of their records may be. */
  get #deadline(): number {
    return this.#inflight.at(-1)?.records.at(-1)?.deadline ?? 0;
  }

  get #nextSeq(): number {
    return this.position?.nextSeq ?? 0;
  }

  get #url(): string {
    return path("topics", this.topic, "partitions", this.partition, "batches");
  }
}

const blamesSequence = (error: unknown): boolean => isRefusal(error) && hasAnyCode(error, newIdCodes);
const isBadContent = (error: unknown): boolean => isRefusal(error) && blamesContent(error) && !blamesSequence(error);

function topicClosedError(topic: string): OncelogError {
  return new OncelogError({ code: "topic-closed", detail: `the topic ${topic} is closed`, outcome: "not-applied", retryable: false }, 409);
}

/** Returns the error for a batch that was in flight behind one that has failed. */
function undecidedError(failure: unknown): unknown {
  if (!(failure instanceof OncelogError)) return failure;
  const detail = `this record may or may not be stored, because it was sent behind a record that has failed: ${failure.message}`;
  return new OncelogError({ code: failure.code, detail, outcome: "unknown", retryable: failure.retryable }, failure.status);
}
