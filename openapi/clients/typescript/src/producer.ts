// The producer: it puts each record into the lane of its partition, which sends it in the background.
import type { Backlog, Sent } from "./backlog.js";
import { hasCode, stopped } from "./errors.js";
import { Identities, type Place } from "./identities.js";
import { Lane, type Shared } from "./lane.js";
import { type Ack, encode, route, type SendOptions } from "./record.js";
import type { Server } from "./server.js";
import type { Shape, Topics } from "./topics.js";

export class Producer {
  readonly #topics: Topics;
  readonly #backlog: Backlog;
  readonly #ids: Identities;
  readonly #shared: Shared;
  /** By topic and partition. */
  readonly #lanes = new Map<string, Map<number, Lane>>();
  /** The records that wait for the description of their topic. */
  readonly #unrouted = new Map<string, Sent[]>();
  #turn = 0;
  /** The program has called `place`, so no record may be missing. */
  #counted = false;
  /** The error after which no more records are taken. */
  #failure: unknown;

  constructor(server: Server, topics: Topics, backlog: Backlog, name: string | undefined) {
    this.#topics = topics;
    this.#backlog = backlog;
    this.#ids = new Identities(server, name);
    const onClosed = (lane: Lane) => {
      this.#drop(lane);
      return topics.forget(lane.topic);
    };
    this.#shared = { server, topics, backlog, ids: this.#ids, onClosed };
  }

  send(topic: string, value: unknown, options: SendOptions): Promise<Ack> {
    let sent: Sent;
    try {
      if (this.#failure) throw stopped(this.#failure);
      sent = this.#backlog.add(encode(topic, value, options));
    } catch (error) {
      // Later records must not get its sequence.
      if (this.#counted || (this.#ids.name && hasCode(error, "blocked"))) this.#failure ??= error;
      this.#backlog.report(topic, error);
      return Promise.reject(error);
    }
    const earlier = this.#unrouted.get(topic);
    const shape = this.#topics.peek(topic);
    if (earlier) earlier.push(sent);
    else if (shape) this.#route(sent, shape);
    else void this.#routeLater(topic, [sent]);
    return sent.outcome;
  }

  /** Waits for the records that were sent to a topic so far. Returns errors if any has failed since the last call. */
  settle(topic: string): Promise<unknown[]> {
    return this.#backlog.settle(topic);
  }

  /** Forgets a topic once `end` has closed or deleted it. */
  async ending<T>(topic: string, end: () => Promise<T>): Promise<T> {
    const before = Array.from(this.#lanes.get(topic)?.values() ?? [], (lane) => ({ lane, place: lane.place }));
    const answer = await end();
    await this.#topics.forget(topic);
    // A lane that has stored more may have done so in a new topic, so its numbers have to go on.
    for (const { lane, place } of before) if (lane.place === place && !lane.work) this.#drop(lane);
    return answer;
  }

  #drop(lane: Lane): void {
    const lanes = this.#lanes.get(lane.topic);
    if (lanes?.get(lane.partition) !== lane) return;
    lanes.delete(lane.partition);
    if (lanes.size === 0) this.#lanes.delete(lane.topic);
    this.#ids.placesAreStale = true;
  }

  async #routeLater(topic: string, waiting: Sent[]): Promise<void> {
    this.#unrouted.set(topic, waiting);
    try {
      const shape = await this.#topics.get(topic);
      for (const sent of waiting) this.#route(sent, shape);
    } catch (error) {
      if (this.#counted) this.#failure ??= error; // later records must not get their sequences
      for (const sent of waiting) this.#backlog.reject(sent, error);
    }
    this.#unrouted.delete(topic);
  }

  /** Puts a record into the lane of its partition. */
  #route(sent: Sent, shape: Shape): void {
    const { record } = sent;
    const { topic } = record;
    // A named producer stays in one partition, or `place` could not count the records.
    const partition = this.#ids.name === undefined ? route(record, shape.partitions, () => this.#turn++) : (record.partition ?? 0);
    let lane = this.#lanes.get(topic)?.get(partition);
    if (!lane) {
      lane = new Lane(this.#shared, topic, partition, shape);
      this.#lanes.set(topic, (this.#lanes.get(topic) ?? new Map<number, Lane>()).set(partition, lane));
    }
    lane.add(sent);
  }

  async place(topic: string, partition: number): Promise<Place> {
    if (this.#ids.name === undefined) throw new TypeError("place() needs a named producer; create the client as new Client(url, { producer: NAME })");
    this.#counted = true;
    await this.#topics.get(topic); // records sent before may be waiting for it too
    const lane = this.#lanes.get(topic)?.get(partition);
    await lane?.work; // or the program would send their lines again
    return lane?.place ?? this.#ids.place(topic, partition);
  }
}
