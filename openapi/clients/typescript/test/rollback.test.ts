// A server that starts on an older copy of its disk, or on an empty one, while its clients go on.
import assert from "node:assert/strict";
import { cpSync, renameSync, rmSync } from "node:fs";
import { describe, test } from "node:test";
import { Client, type StoredRecord, type Transaction } from "oncelog";
import type { Server } from "./faults.js";
import { all, gate, ownServer, quiet, stopClock, stoppable, until, upTo } from "./harness.js";

async function restart(server: Server, meanwhile: (data: string) => void): Promise<void> {
  await server.kill();
  meanwhile(server.data);
  await server.start();
}

const erase = (data: string) => rmSync(data, { recursive: true });
const snapshot = (data: string) => cpSync(data, `${data}.old`, { recursive: true });

function rollBack(data: string): void {
  erase(data);
  renameSync(`${data}.old`, data);
}

describe("a disk that goes back", { timeout: 300_000 }, () => {
  test("two writers do not share an id after an empty start", async (t) => {
    const { server, url } = await ownServer(t, ["--auto-create-topics", "1"]);
    const [old, young] = [new Client(url, quiet), new Client(url, quiet)];
    await old.send("t", "click");
    await restart(server, erase);
    for (const log of [young, young, old]) await log.send("t", "click");
    assert.equal((await all(young.read("t"))).length, 3);
  });

  for (const [kind, concurrency] of [["work", 1], ["work", 4], ["transform", 1]] as const) {
    for (const next of ["commit", "read"]) {
      test(`${kind} with concurrency ${concurrency} skips no new record if its next request is a ${next}`, async (t) => {
        const { server, url } = await ownServer(t, []);
        stopClock(t);
        const log = new Client(url, quiet);
        const append = (...values: string[]) => log.transaction((tx) => values.map((value) => tx.send("t", value)));
        const [snapshotTaken, rolledBack, seen] = [gate(), gate(), new Set<unknown>()];
        t.after(() => [snapshotTaken.open(), rolledBack.open()]);
        let [commits, cutOff] = [0, false];
        // The worker's requests are held back during both restarts, so that it keeps the lease which the snapshot has.
        const line: typeof fetch = async (to, init) => {
          const isCommit = String(init?.body).includes('"generation"');
          if (String(to).includes("/records?")) await snapshotTaken;
          if (seen.has("lost") && isCommit === (next === "commit")) cutOff = true;
          if (cutOff) await rolledBack;
          const answer = await fetch(to, init);
          await answer.clone().text();
          if (isCommit) commits++;
          return answer;
        };
        const handle = ({ value }: StoredRecord, tx?: Transaction) => seen.add(value) && tx?.send("out", value);
        const options = { ...stoppable(), concurrency, leaseMs: 3_600_000, onLeaseLost: () => {} };
        await Promise.all([log.createTopic("t"), log.createTopic("out")]);
        await append("kept");
        const working = new Client(url, { ...quiet, fetch: line })[kind]("t", "c", handle, options);
        await until(() => commits > 0);
        await restart(server, snapshot);
        await append("lost", "lost");
        snapshotTaken.open();
        await until(() => cutOff);
        await restart(server, rollBack);
        const added = upTo(4).map((n) => `new ${n}`);
        await append(...added);
        rolledBack.open();
        await until(() => added.every((value) => seen.has(value)));
        options.stop();
        await working;
        if (kind === "transform") assert.deepEqual((await all(log.read("out"))).map(({ value }) => value), ["kept", ...added]);
      });
    }
  }

  test("a server without the capability gets no cursor in commits", async (t) => {
    const [{ url }, options, commits] = [await ownServer(t, ["--auto-create-topics", "1"]), stoppable(), [] as string[][]];
    const older: typeof fetch = async (to, init) => {
      if (init?.method === "PUT") commits.push(Object.keys(JSON.parse(String(init.body))));
      const answer = await fetch(to, init);
      return new Response((await answer.text()).replace("commit-within", "other"), { status: answer.status });
    };
    await new Client(url).append("t", 0);
    await new Client(url, { fetch: older }).work("t", "c", options.stop, options);
    assert.deepEqual(commits, [["nextOffset", "generation"]]);
  });
});
