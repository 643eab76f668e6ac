import type { components } from "./api.js";

export type Problem = components["schemas"]["Problem"];

export interface ServerOptions {
  token?: string;
  /** How long requests are retried, in milliseconds. Default: 120 000. */
  giveUpAfter?: number;
  /** Called when a request is retried for the first time. Default: console.warn. */
  onRetry?: (error: OncelogError) => void;
  /** Used instead of the global fetch. */
  fetch?: typeof fetch;
}

type Failure = Pick<Problem, "detail" | "outcome" | "retryable"> & {
  code: Problem["code"] | "unreachable" | "foreign-answer" | "stopped";
};

/** A request was refused, or not answered in time. */
export class OncelogError extends Error {
  /** The server's pages under /problems explain each code. */
  readonly code: Failure["code"];
  /** "not-applied": nothing was stored; "unknown": the record may have been stored. */
  outcome: Problem["outcome"];
  readonly retryable: boolean;

  constructor(
    failure: Failure,
    /** The HTTP status; 0 if there was no answer. */
    readonly status = 0,
    /** All members of the server's answer, such as `earliestOffset`. */
    readonly problem?: Problem,
  ) {
    super(`${failure.detail} (${failure.code})`);
    this.name = "OncelogError";
    this.code = failure.code;
    this.outcome = failure.outcome;
    this.retryable = failure.retryable;
  }
}

/** The server refuses such a body every time, so no earlier attempt can have been stored either. */
const blamesARecord = ({ problem }: OncelogError) => problem?.errors?.some(({ pointer }) => pointer.startsWith("/records/"));

/** The server has forgotten earlier batches, so a retry cannot help. An earlier attempt may be stored all the same. */
const gap = "out-of-order-sequence";

interface Request {
  /** A member that a valid answer has. */
  member: string;
  deadline: number;
  body?: string;
  signal?: AbortSignal | undefined;
}

/** Sends requests, with retries. */
export class Server {
  readonly #url: string;
  readonly #headers: Record<string, string> = { "Content-Type": "application/json" };
  readonly #options: ServerOptions;

  constructor(url: string, options: ServerOptions) {
    this.#url = new URL(url.includes("://") ? url : `http://${url}`).href.replace(/\/$/, "");
    const token = options.token?.trim() ?? ""; // it may come from a file
    // fetch would put it into its error.
    if (/[^!-~]/.test(token)) throw new TypeError("the token contains a space, a line break or a character that is not ASCII");
    if (token) this.#headers["Authorization"] = `Bearer ${token}`;
    this.#options = options;
  }

  /** In the time of performance.now, which nobody can set. */
  deadline(): number {
    return performance.now() + (this.#options.giveUpAfter ?? 120_000);
  }

  /** Sends a request and retries it until the deadline. */
  async call<T>(method: string, path: string, request: Request): Promise<T> {
    let maybeApplied = false;
    for (let tries = 0; ; tries++) {
      let retryAfter = 0;
      try {
        const { answer, text } = await this.#fetch(method, path, request);
        retryAfter = Number(answer.headers.get("Retry-After")) || 0;
        return read<T>(answer, text, request.member);
      } catch (error) {
        request.signal?.throwIfAborted();
        if (!(error instanceof OncelogError)) throw error;
        maybeApplied = (maybeApplied || error.outcome !== "not-applied") && !blamesARecord(error);
        const pause = Math.max(Math.min(100 * 2 ** tries, 2000) * (0.8 + 0.4 * Math.random()), retryAfter * 1000);
        if (!error.retryable || error.code === gap || performance.now() + pause > request.deadline) {
          if (maybeApplied) error.outcome = "unknown";
          throw error;
        }
        if (tries === 0) (this.#options.onRetry ?? warn)(error);
        await new Promise((wake) => setTimeout(wake, pause));
      }
    }
  }

  async #fetch(method: string, path: string, { body, signal }: Request): Promise<{ answer: Response; text: string }> {
    const late = new AbortController();
    const giveUp = () => late.abort(new Error("no answer in time"));
    let timer = setTimeout(giveUp, 30_000);
    const arriving = new TransformStream<Uint8Array, Uint8Array>({
      transform(part, answer) {
        answer.enqueue(part);
        clearTimeout(timer);
        timer = setTimeout(giveUp, 30_000); // for the next part: over a slow line, an answer may take longer
      },
    });
    const init = { method, headers: this.#headers, signal: signal ? AbortSignal.any([signal, late.signal]) : late.signal };
    try {
      const answer = await (this.#options.fetch ?? fetch)(this.#url + path, body === undefined ? init : { ...init, body });
      const text = await new Response(answer.body?.pipeThrough(arriving)).text(); // one that is cut off counts as none
      return { answer, text };
    } catch (error) {
      const { message, cause } = error as Error & { cause?: { code?: string; message?: string } };
      const unsent = cause?.code === "ECONNREFUSED" || cause?.code === "ENOTFOUND";
      const detail = `no answer from ${this.#url}: ${cause?.message || cause?.code || message}`;
      throw new OncelogError({ code: "unreachable", detail, outcome: unsent ? "not-applied" : "unknown", retryable: true });
    } finally {
      clearTimeout(timer);
    }
  }
}

const warn = (error: OncelogError) => console.warn(`${error.message}; trying again`);

/** Returns the JSON of an answer. Throws an error if it is a problem, or not from an oncelog server. */
function read<T>({ ok, status, url, headers }: Response, text: string, member: string): T {
  let body: unknown;
  try {
    body = JSON.parse(text);
  } catch {} // not JSON
  if (typeof body === "object" && body !== null) {
    const cursor = headers.get("Next-Cursor");
    if (ok && member in body) return (cursor ? { ...body, cursor } : body) as T;
    if (!ok && "outcome" in body) throw new OncelogError(body as Problem, status, body as Problem);
  }
  const detail = `${url} answered ${status}, not as an oncelog server does`;
  const retryable = ok || status >= 500 || [408, 425, 429].includes(status);
  throw new OncelogError({ code: "foreign-answer", detail, outcome: "unknown", retryable }, status);
}
