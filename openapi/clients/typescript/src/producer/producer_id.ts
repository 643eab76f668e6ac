// The producer ids under which a client numbers its records.
import { path, type Schemas, type Server } from "../server.js";
import { SharedRequest } from "../transport/deadline.js";

/** The position of a named producer in a partition. */
export interface Place {
  /** The number of records that it has stored there, in all runs of the program. */
  nextSeq: number;
  /** The offset of the last of them. */
  lastOffset: number | null;
}

export const initialPosition: Place = { nextSeq: 0, lastOffset: null };

/** These refusals mean that a copy of the program has used the producer id. */
export const collisionCodes = ["sequence-reused", "sequence-overlap", "producer-fenced"];
/** After these refusals, a producer without a name can go on under a new id. */
export const newIdCodes = [...collisionCodes, "out-of-order-sequence", "unknown-producer-id", "producer-expired"];

/** What a lane sends its batches under. */
export interface ProducerId {
  pid: number;
  epoch: number;
  /** The request that has returned the id. */
  claim: SharedRequest<Claim>;
  /** How often the program may have been copied before that request. */
  copies: number;
}

type PartitionPosition = Place & { topic: string; partition: number; epoch: number };
type Claim = Schemas["ProducerID"] & { partitions?: PartitionPosition[] };

/** The program may have been restored from a snapshot if it was idle for so long, or its clocks have drifted so far apart. */
const longIdleMs = 300_000;
const clockJumpMs = 1_000;

/** Watches the clocks for signs that the program has been restored from a snapshot. */
export class RestoreDetector {
  #last = { wall: Date.now(), steady: performance.now() };

  /** Tells whether there may have been a restore since the last call. */
  check(): boolean {
    const [last, now] = [this.#last, { wall: Date.now(), steady: performance.now() }];
    this.#last = now;
    const idleMs = now.steady - last.steady;
    return idleMs > longIdleMs || Math.abs(now.wall - last.wall - idleMs) > clockJumpMs;
  }
}

export class ProducerIds {
  readonly name: string | undefined;
  /** A lane or a topic has gone, so the places from the claim may be out of date. */
  positionsAreStale = false;
  /** The id and epoch that the claim of the name has returned; undefined until then. */
  namedId: Schemas["ProducerID"] | undefined;
  readonly #server: Server;
  #claim: SharedRequest<Claim> | undefined;
  #copies = 0;
  readonly #restores = new RestoreDetector();

  constructor(server: Server, name: string | undefined) {
    this.#server = server;
    this.name = name;
  }

  /** Returns the id that lanes begin with. */
  async current(deadline = this.#server.deadline()): Promise<ProducerId> {
    const [claim, copies] = [this.#startClaim(), this.#copies];
    const { pid, epoch } = await claim.wait(deadline);
    return { pid, epoch, claim, copies };
  }

  /** Keeps an unused id for the lanes to begin with, and returns true, unless they have an id or a name. */
  offer(id: Schemas["ProducerID"]): boolean {
    if (this.#claim || this.name !== undefined) return false;
    this.#claim = new SharedRequest<Claim>(() => Promise.resolve(id));
    return true;
  }

  /** Claims the name, unless that has been done, and returns where it was in each partition at that time. */
  async claimedPositions(): Promise<PartitionPosition[]> {
    return (await this.#startClaim().wait(this.#server.deadline())).partitions ?? [];
  }

  /** Returns where the sequence of a new lane begins. */
  async startPosition(topic: string, partition: number, deadline = this.#server.deadline()): Promise<Place> {
    if (this.name === undefined) return initialPosition;
    let producer = await this.#startClaim().wait(deadline);
    if (this.positionsAreStale) {
      producer = await this.#server.call("GET", path("producers", this.name), { member: "pid", deadline });
    }
    const state = producer.partitions?.find((p) => p.topic === topic && p.partition === partition);
    return state ? { nextSeq: state.nextSeq, lastOffset: state.lastOffset } : initialPosition;
  }

  /**
   * Makes sure that `current` never returns an id again which a lane gives up. If the lane got it back, the server would
   * take a record that equals the lane's first one for a retry, and would not store it.
   */
  discard({ claim }: ProducerId): void {
    if (this.#claim === claim) this.#claim = undefined;
  }

  /**
   * Tells whether a new batch may be sent under an id. Copies of one snapshot of a program have the same id, so the server
   * would take one's record for a retry of the other's equal record. The answer "duplicate" cannot tell us so, because a
   * proxy that repeats a request causes it too. So where a restore is possible, all lanes get a new id before they send.
   */
  isOwn(producerId: ProducerId | undefined): boolean {
    this.checkForRestore();
    return producerId?.copies === this.#copies;
  }

  checkForRestore(): void {
    if (this.#restores.check()) this.noteCopy();
  }

  /** A copy of the program may have every id that was claimed so far, so no lane may go on with one, or take one. */
  noteCopy(): void {
    if (this.name !== undefined) return; // a name has only one id
    this.#copies++;
    this.#claim = undefined;
  }

  #startClaim(): SharedRequest<Claim> {
    if (!this.#claim) {
      const [method, url] = this.name === undefined ? ["POST", "/producers"] : ["PUT", path("producers", this.name)];
      // A server that starts on an empty disk would otherwise issue ids again that running programs still use.
      const request = { member: "pid", prefer: "random-id" };
      this.#claim = new SharedRequest((deadline) => this.#server.call<Claim>(method, url, { ...request, deadline }));
      this.#claim.result.then(
        ({ pid, epoch }) => {
          if (this.name !== undefined) this.namedId = { pid, epoch };
        },
        () => {
          this.#claim = undefined;
        },
      );
    }
    return this.#claim;
  }
}
