// A server to test against, and a line to it that fails as told.
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { reservePort, type Reservation } from "./ports.js";

/** The real program, on a directory and an address of its own. */
export class Server {
  url = "";
  #process: ChildProcess | undefined;
  #reservation: Reservation | undefined;
  readonly #folder = mkdtempSync(join(tmpdir(), "oncelog-"));
  readonly data = join(this.#folder, "data");
  readonly #flags: string[];

  constructor(...flags: string[]) {
    this.#flags = flags;
  }

  /** Creates a token. Call it before `start`. */
  token(scope: string): string {
    const args = ["token", "create", "--data", this.data, "--scope", scope];
    return execFileSync(process.env["ONCELOG_BINARY"] ?? "oncelog", args, { encoding: "utf8", stdio: "pipe" }).trim();
  }

  async start(): Promise<void> {
    const file = join(this.#folder, "url");
    rmSync(file, { force: true });
    this.#reservation ??= await reservePort();
    const listen = `127.0.0.1:${this.#reservation.port}`;
    const store = this.#flags.includes("--kafka") ? [] : ["--data", this.data];
    const args = ["serve", ...store, "--listen", listen, "--listen-file", file, ...this.#flags];
    this.#process = spawn(process.env["ONCELOG_BINARY"] ?? "oncelog", args, { stdio: "ignore" });
    while (!existsSync(file) || !(this.url = readFileSync(file, "utf8").trim())) {
      if (this.#process.exitCode !== null) throw new Error("the server has ended");
      await sleep(20);
    }
  }

  async kill(): Promise<void> {
    const ended = once(this.#process!, "exit");
    this.#process!.kill("SIGKILL");
    await ended;
  }

  async close(): Promise<void> {
    await this.kill();
    this.#reservation?.release();
    rmSync(this.#folder, { recursive: true });
  }
}

export type Fate = "pass" | "lost answer" | "503 before" | "503 after" | "reset" | "half an answer" | "server killed";

/** A proxy that treats appends as `fates` says, in turn. */
export async function line(target: Server, ...fates: Fate[]): Promise<{ url: string; close: () => void }> {
  let appends = 0;
  let restart = Promise.resolve();
  const server = http.createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    const fate = /\/(batches|transactions)$/.test(request.url!) ? fates[appends++ % fates.length] : "pass";
    if (fate === "reset") return request.socket.resetAndDestroy();
    if (fate === "503 before") return response.writeHead(503).end("busy");
    const key = request.headers["idempotency-key"];
    const init = { method: request.method!, headers: { "Content-Type": "application/json", ...(key && { "Idempotency-Key": String(key) }) } };
    const answer = await fetch(target.url + request.url, body.length > 0 ? { ...init, body } : init).catch(() => {});
    const text = await answer?.text().catch(() => {});
    if (!answer || text === undefined) return request.socket.destroy(); // the server was killed for another request
    if (fate === "server killed") {
      restart = restart.then(() => target.kill()).then(() => target.start());
      await restart;
    }
    if (fate === "lost answer" || fate === "server killed") return request.socket.destroy();
    if (fate === "503 after") return response.writeHead(503).end("busy");
    response.writeHead(answer.status, { "Content-Length": Buffer.byteLength(text) });
    if (fate !== "half an answer") return response.end(text);
    response.write(text.slice(0, text.length / 2), () => request.socket.destroy());
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const close = () => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close };
}
