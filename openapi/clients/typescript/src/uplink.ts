// The line to the server, which all uploads of a client share. On a thin line, many uploads at once would each take longer
// than their timeout, and none would ever arrive. So an upload waits here, before its timeout begins, until there is room.
import { onAbort } from "./abort.js";

/** So many bytes may always be under way. A line of 20 kB/s carries them within a timeout. */
const baseBytes = 512 << 10;
/** In addition, as many may be under way as the line has carried in about this time. */
const memoryMs = 5_000;
/** A body of this size weighs little more than its headers, so it never waits. */
const smallBytes = 1 << 10;

interface Upload {
  bytes: number;
  since: number;
}

export class Uplink {
  readonly #giveUpAfter: number;
  /** Oldest first, each with the function that wakes it. */
  readonly #waiting = new Map<Upload, () => void>();
  #underWay = 0;
  /** When an upload last succeeded, and the value of `#recentBytes` at that time. */
  #last = { at: -Infinity, bytes: 0 };

  constructor(giveUpAfter: number) {
    this.#giveUpAfter = giveUpAfter;
  }

  /** Tells whether an upload that could as well go later would leave half of the room to the others. */
  canSpare(bytes: number): boolean {
    return this.#waiting.size === 0 && this.#underWay + bytes <= this.#room() / 2;
  }

  /** Calls `send` when there is room for a body, or when the signal is aborted. */
  async carry<T>(body: string, signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T> {
    const bytes = new TextEncoder().encode(body).length;
    if (bytes <= smallBytes) return send();
    const upload = { bytes, since: performance.now() };
    const admitted = new Promise<void>((wake) => this.#waiting.set(upload, wake));
    const unlisten = onAbort(signal, () => this.#admit(upload));
    this.#admitWhile((next) => this.#fits(next));
    await admitted;
    unlisten();
    try {
      const answer = await send();
      this.#last = { at: performance.now(), bytes: this.#recentBytes() + bytes };
      return answer;
    } catch (error) {
      // If the line is dead, the uploads must not run into their timeouts one after the other, long after `giveUpAfter`.
      this.#admitWhile(({ since }) => performance.now() - Math.max(since, this.#last.at) >= this.#giveUpAfter);
      throw error;
    } finally {
      this.#underWay -= bytes;
      this.#admitWhile((next) => this.#fits(next));
    }
  }

  #admitWhile(mayGo: (upload: Upload) => boolean): void {
    for (const upload of this.#waiting.keys()) {
      if (!mayGo(upload)) return;
      this.#admit(upload);
    }
  }

  #admit(upload: Upload): void {
    this.#waiting.get(upload)?.();
    if (this.#waiting.delete(upload)) this.#underWay += upload.bytes;
  }

  #fits({ bytes }: Upload): boolean {
    return this.#underWay === 0 || this.#underWay + bytes <= this.#room();
  }

  #room(): number {
    return baseBytes + this.#recentBytes();
  }

  /** Sums up the uploads that have succeeded. The older one is, the less it counts. */
  #recentBytes(): number {
    return this.#last.bytes * Math.exp((this.#last.at - performance.now()) / memoryMs);
  }
}
