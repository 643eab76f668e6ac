// A service passes one shutdown signal to the reader of each request, so that signal outlives many readers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { ReaderLifetime } from "../src/lifetime.js";
import { all } from "./harness.js";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

async function* onePage(error?: Error): AsyncGenerator<string, void> {
  yield "page";
  if (error) throw error;
}

const uses: Record<string, (lifetime: ReaderLifetime, signal: AbortSignal) => Promise<unknown>> = {
  "has reached its end": (lifetime, signal) => all(lifetime.run(onePage(), signal)),
  "has failed": (lifetime, signal) => assert.rejects(all(lifetime.run(onePage(new Error("refused")), signal)), /refused/),
  "was dropped between two pages": (lifetime, signal) => lifetime.run(onePage(), signal).next(),
};

for (const [end, use] of Object.entries(uses)) {
  test(`a signal does not keep a reader that ${end} in memory`, async () => {
    const { signal } = new AbortController();
    const reader = new WeakRef(new ReaderLifetime("advice"));
    await use(reader.deref() as ReaderLifetime, signal);

    await nextIteration(); // a WeakRef holds its target until the current task has ended
    collectGarbage();

    assert.equal(reader.deref(), undefined, "the reader is still in memory");
    assert.equal(signal.aborted, false); // this also keeps the signal alive until here
  });
}
