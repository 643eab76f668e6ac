// The producer ids under which `append` stores a record if the program gives no idempotency key, and the server stores its records
// in Kafka. A "call" is one call of `append`.
//
// A random key would make retries safe too, but Kafka's brokers keep each key in memory for days. So a call reserves an id from a
// small pool, and sends its record with the id's next epoch and sequence 0. The record thus depends on no earlier call. If the
// call gives up and its request arrives late, the server either stores it, or has already seen a higher epoch and refuses it.
//
// The server tracks epochs for each partition, so an id can serve one call at a time in every partition. While calls wait for an
// id, the pool grows by one id at a time. A call that has waited for a second falls back to a random key in three cases: no
// append to its partition has succeeded in that time, the pool can get no more ids, or the call's deadline is near.
import { hasAnyCode, hasCode, isRefusal, OncelogError } from "../errors.js";
import type { Attempt, FenceHeader, Schemas, Server } from "../server.js";
import { RetryAge } from "../transport/retry_age.js";
import { newIdCodes, type ProducerIds, RestoreDetector } from "./producer_id.js";

/** The pool grows to this size whenever calls wait, and beyond it only if they wait long although appends succeed. */
const usualMaxIds = 8;
const maxIds = 64;
/** How long a call waits for an id while no append to its partition succeeds. */
const maxWaitMs = 1_000;
/** The fraction of its time limit for which a call may wait for an id. It needs the rest for its own request and retries. */
const maxWaitFraction = 0.9;
/** Kafka stores an epoch in 16 bits. */
const maxEpoch = 32_766;
/** How long the client waits before it asks for an id again, after the server has refused one, and after any other failure. */
const pauseAfterRefusalMs = 60_000;
const pauseAfterFailureMs = 1_000;

interface PooledId {
  pid: number;
  nextEpoch: number;
  /** The URLs of the partitions in which a call is using the id. */
  busyIn: Set<string>;
}

/** An id and an epoch that one call may use. */
interface ReservedId {
  id: PooledId;
  epoch: number;
}

/** Ends a call's wait. If the call gets no id, it uses a random key. */
type Waiter = (reserved?: ReservedId) => void;

/** The calls that wait for an id in one partition. */
interface Queue {
  /** The waiting calls, oldest first, each with the time at which it began to wait. */
  waiters: Map<Waiter, number>;
  /** When an append under a pooled id last succeeded in this partition, as a time of performance.now. */
  lastSuccess: number;
}

/**
 * Tells whether an attempt has hit a quota that recovers within a second, such as the quota on requests. Random keys would not
 * avoid that quota.
 */
function isBriefThrottling(attempt: Attempt<unknown>): boolean {
  return "error" in attempt && hasCode(attempt.error, "rate-limited") && attempt.retryAfterMs === 1_000;
}

export class IdPool {
  readonly #server: Server;
  /** The source of the producer id that `send` uses. That id is separate from the pool's. */
  readonly #sendIds: ProducerIds;
  readonly #ids = new Set<PooledId>();
  /** The queues by the URL of their partition. A queue exists only while calls wait in it. */
  readonly #waiting = new Map<string, Queue>();
  readonly #restores = new RestoreDetector();
  /** How many ids the pool may have at the moment. It is between `usualMaxIds` and `maxIds`. */
  #sizeLimit = usualMaxIds;
  #isGrowing = false;
  #growthPausedUntil = 0;
  /** Why the last request for an id has failed, if it has. */
  #growthFailure: string | undefined;
  #hasWarned = false;

  constructor(server: Server, sendIds: ProducerIds) {
    this.#server = server;
    this.#sendIds = sendIds;
  }

  /**
   * Appends an encoded record. Returns undefined if no id is usable. The record is then not stored, and the caller must use
   * an idempotency key.
   */
  async append(url: string, record: string, deadline: number, fence: FenceHeader | undefined): Promise<Schemas["AppendResponse"] | undefined> {
    // If the program was restored from a snapshot, another process from that snapshot may be using the same ids.
    if (this.#restores.check()) this.#ids.clear();
    // `#sendIds` treats a long time without a check as a possible restore, and discards its id. Without this check, that would
    // happen in a busy program that only appends for a while.
    this.#sendIds.checkForRestore();

    const reserved = this.#reserve(url) ?? (await this.#waitForId(url, deadline));
    if (!reserved) return undefined;

    const body = `{"pid":${reserved.id.pid},"epoch":${reserved.epoch},"baseSeq":0,"records":[${record}]}`;
    const request = { expectsField: "baseOffset", deadline, upload: true, fence, body, retryAges: [new RetryAge()] };
    try {
      const ack = await this.#server.call<Schemas["AppendResponse"]>("POST", url, request);
      this.#noteSuccess(url);
      return ack;
    } catch (error) {
      if (!hasAnyCode(error, newIdCodes)) throw error;
      this.#ids.clear(); // whatever made this id unusable, such as a rollback or a copy of the program, affects the others too
      if (!isRefusal(error)) throw error;
      return undefined;
    } finally {
      reserved.id.busyIn.delete(url);
      this.#assignToWaiters(url);
      void this.#grow();
    }
  }

  /** Takes an id that no other call is using in the partition, if there is one. An id leaves the pool with its last epoch. */
  #reserve(url: string): ReservedId | undefined {
    const id = [...this.#ids].find(({ busyIn }) => !busyIn.has(url));
    if (!id) return undefined;

    id.busyIn.add(url);
    if (id.nextEpoch >= maxEpoch) this.#ids.delete(id);
    return { id, epoch: id.nextEpoch++ };
  }

  /** Waits until an id is free in the partition. Resolves to undefined if the call should use a random key instead. */
  #waitForId(url: string, deadline: number): Promise<ReservedId | undefined> {
    const began = performance.now();
    const latestEnd = Math.min(began + maxWaitFraction * (deadline - began), deadline - maxWaitMs);
    const queue: Queue = this.#waiting.get(url) ?? { waiters: new Map(), lastSuccess: -Infinity };
    this.#waiting.set(url, queue);

    return new Promise((resolve) => {
      const waiter: Waiter = (reserved) => {
        clearTimeout(timer);
        queue.waiters.delete(waiter);
        if (queue.waiters.size === 0) this.#waiting.delete(url);
        resolve(reserved);
      };
      const extendOrEndWait = (): void => {
        const remainingMs = Math.min(queue.lastSuccess + maxWaitMs, latestEnd) - performance.now();
        // The call keeps waiting only while the pool can grow. A pool that stays too small may never catch up, so each call would
        // wait longer than the one before.
        if (remainingMs > 0 && this.#growthFailure === undefined) {
          timer = setTimeout(extendOrEndWait, remainingMs);
          return;
        }

        waiter();
        if (this.#ids.size > 0) this.#warnOnce(this.#growthFailure ?? "all of its ids have been busy for too long; use send for high rates");
      };
      let timer = setTimeout(extendOrEndWait, maxWaitMs);

      queue.waiters.set(waiter, began);
      void this.#grow();
    });
  }

  #assignToWaiters(url: string): void {
    for (const [waiter] of this.#waiting.get(url)?.waiters ?? []) {
      const reserved = this.#reserve(url);
      if (!reserved) return;
      waiter(reserved);
    }
  }

  /**
   * Notes a successful append. If the partition's oldest waiting call has waited long even so, the pool may grow by one more id.
   */
  #noteSuccess(url: string): void {
    const queue = this.#waiting.get(url);
    if (!queue) return;
    queue.lastSuccess = performance.now();

    // Only a success raises the limit. During an outage, more ids would use up a quota without shortening the waits.
    const [waitingSince = Infinity] = queue.waiters.values();
    if (performance.now() - waitingSince < maxWaitMs / 2) return;
    this.#sizeLimit = Math.min(Math.max(usualMaxIds, this.#ids.size + 1), maxIds);
  }

  /** Adds ids for as long as calls wait. */
  async #grow(): Promise<void> {
    if (this.#isGrowing) return;

    this.#isGrowing = true;
    while (this.#waiting.size > 0 && this.#ids.size < this.#sizeLimit && performance.now() >= this.#growthPausedUntil) {
      await this.#addId().catch((error: unknown) => this.#pauseGrowth(error));
      for (const url of this.#waiting.keys()) this.#assignToWaiters(url);
    }
    this.#isGrowing = false;
    if (this.#ids.size > 0) return;

    // No id will become free, so the calls need not wait.
    for (const { waiters } of this.#waiting.values()) for (const [waiter] of waiters) waiter();
  }

  async #addId(): Promise<void> {
    // Longer retries would keep the program running after all of its calls have ended.
    const deadline = Math.min(this.#server.deadline(), performance.now() + maxWaitMs);
    const request = { expectsField: "pid", deadline, prefer: "random-id", optional: true };
    const first = await this.#server.attempt<Schemas["ProducerID"]>("POST", "/producers", request);
    if (this.#ids.size > 0 && isBriefThrottling(first)) {
      this.#growthPausedUntil = performance.now() + pauseAfterFailureMs;
      return;
    }

    const issued = await this.#server.call("POST", "/producers", request, first);
    this.#growthFailure = undefined;

    // Unlike `append`, `send` cannot work without an id. So it gets the second id, before the pool can use up the quota on ids.
    if (this.#ids.size > 0 && this.#sendIds.offer(issued)) return;
    this.#ids.add({ pid: issued.pid, nextEpoch: issued.epoch, busyIn: new Set() });
  }

  /**
   * Stops asking for ids for a while. No call fails with this error, because a quota or a proxy that refuses ids may still allow
   * appends.
   */
  #pauseGrowth(error: unknown): void {
    const isRefused = error instanceof OncelogError && (error.code === "rate-limited" || (error.status !== 0 && !error.retryable));
    this.#growthPausedUntil = performance.now() + (isRefused ? pauseAfterRefusalMs : pauseAfterFailureMs);
    this.#growthFailure = error instanceof Error ? error.message : String(error);
    if (isRefused && this.#ids.size === 0) this.#warnOnce(error.message);
  }

  #warnOnce(reason: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    console.warn(`append gets no producer id, so it uses random idempotency keys, which Kafka keeps in memory: ${reason}`);
  }
}
