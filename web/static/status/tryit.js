// Try it: appends to a new topic, shows the answers, and deletes the topic. The server does not
// count what happens in topics with this prefix.

import { call, get, path, query, send } from "./api.js";
import { h, replace, setText } from "./dom.js";
import { counted } from "./format.js";
import { hasScope, hiddenWithToken, needsScope, serverCan } from "./permissions.js";
import { singlePress } from "./press.js";
import { exchangeCard, outcomeOf, requestLines } from "./try-messages.js";
import { pastFailure, view } from "./view.js";

const topicPrefix = "try-it-";
const topicLifeMs = 10 * 60_000; // in case the page is closed before it has deleted the topic

// A step is a request. Its body is a function, because the producer id is not known before a run.
const keyed = (name, value) => ({ name, to: "records", fields: { "Idempotency-Key": "order-17" }, body: () => JSON.stringify(value) });
const batch = (name, epoch, baseSeq, values) => ({
  name, to: "partitions/0/batches", body: (pid) => JSON.stringify({ pid, epoch, baseSeq, records: values.map((valueText) => ({ valueText })) }),
});

// All steps of an example but the last must be stored. The last must have the outcome or the error code in ends.
const withKeys = [
  {
    id: "key", ends: "duplicate", name: "Send a record twice", about: "This simulates a retry after a lost response. The server recognises the idempotency key, returns the same offset, and does not store the record again.",
    steps: ([first]) => [keyed("The record", first), keyed("The same record again", first)],
  },
  {
    id: "key-reuse", ends: "key-reused", name: "Reuse the idempotency key", about: "The second request sends a different record with the same idempotency key. Treating it as a duplicate would lose it, so the server refuses it.",
    steps: ([first]) => [keyed("The record", first), keyed("A different record with the same key", `${first} (changed)`)],
  },
];

const withProducers = [
  {
    id: "again", ends: "duplicate", name: "Send a batch twice", about: "This simulates a retry after a lost response. The second response has the same offsets, and nothing is stored twice.",
    steps: (some) => [batch("The batch", 0, 0, some), batch("The same batch again", 0, 0, some)],
  },
  {
    id: "gap", ends: "out-of-order-sequence", name: "Leave a gap", about: "The second batch skips a sequence number. The server waits a moment for the missing one, then refuses the batch and says what is missing.",
    steps: (some) => [batch("The batch", 0, 0, some), batch("A batch after a gap", 0, some.length + 1, some)],
  },
  {
    id: "reuse", ends: "sequence-reused", name: "Reuse a sequence", about: "The second batch has different records with the same sequence numbers. Treating them as duplicates would lose them, so the server refuses them.",
    steps: (some) => [batch("The batch", 0, 0, some), batch("Different records with the same sequence", 0, 0, some.map((r) => `${r} (changed)`))],
  },
  {
    id: "fence", ends: "producer-fenced", name: "Fence an old instance", about: "A new instance takes over with a higher epoch, and sends other records. The server refuses any further batches from the old instance.",
    steps: (some) => [
      batch("The old instance", 0, 0, some), batch("The new instance", 1, 0, ["a record of the new instance"]),
      batch("The old instance again", 0, some.length, ["a late record of the old instance"]),
    ],
  },
];

// Returns whether a response has an outcome, such as "stored", or an error code.
const isAsExpected = (response, expected) => outcomeOf(response) === expected || response.text.includes(`"code":"${expected}"`);

// Reads a whole topic to count its records. On Kafka, the offsets would also count the markers of transactions.
async function countRecords(topic) {
  let records = 0;
  for (let page = {}; !page.endOfTopic;) {
    page = await get(`${topic}/records${query({ limit: 10_000, cursor: page.cursor })}`);
    records += page.records.length;
  }
  return records;
}

export function tryIt() {
  const records = h("textarea", { rows: 2, spellcheck: "false" }, "order 17 was paid\norder 18 was paid");
  const status = h("p", { role: "status", id: "outcome" });
  const answers = h("ol", { class: "answers" });
  const buttons = [...withKeys, ...withProducers].map((e, i) => h("button", { type: "button", class: i === 0 && "primary", id: `try-${e.id}`, ...singlePress(() => run(e)) }, e.name));

  // Sends the steps of an example and shows them. It stops at a response that the example does not expect.
  async function sendSteps(experiment, topic, some) {
    const { pid } = withProducers.includes(experiment) ? await call("POST", "/producers") : {};
    const steps = experiment.steps(some);
    for (const step of steps) {
      const { name, to, fields = {}, body } = step;
      const response = await send("POST", `${topic}/${to}`, body(pid), undefined, fields);
      answers.append(exchangeCard(name, requestLines(to, fields, body(pid)), response));
      if (!isAsExpected(response, step === steps.at(-1) ? experiment.ends : "stored")) {
        return "The example has stopped at a response that it does not expect. That response says why.";
      }
    }
    return experiment.about;
  }

  async function run(experiment) {
    // The attribute disabled would take the focus away from the button.
    if (buttons[0].ariaDisabled === "true") {
      return;
    }
    const topic = path`/topics/${`${topicPrefix}${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`}`;
    const some = records.value.split("\n").filter((line) => line !== "");
    buttons.forEach((b) => { b.ariaDisabled = "true"; });
    replace(answers);
    setText(status, "Sending…");
    try {
      await call("PUT", topic, await serverCan("streams") ? { expireAfterMs: topicLifeMs } : {}); // a topic on Kafka cannot expire
      const about = await sendSteps(experiment, topic, some.length > 0 ? some : ["(empty)"]);
      const stored = await countRecords(topic);
      await call("DELETE", topic);
      setText(status, `${about} The temporary topic ended up with ${counted(stored, "record")}, and is now deleted.`);
    } catch (error) {
      replace(status, pastFailure(error));
      await call("DELETE", topic).catch(() => {}); // where it could not be created there is none
    }
    buttons.forEach((b) => { b.ariaDisabled = null; });
  }

  const hint = needsScope("admin", "The examples create a temporary topic, which");
  const examples = hiddenWithToken(
    h("section", { class: "panel try" }, h("p", { class: "muted" }, "These examples send real requests to a temporary topic. Your other topics are not affected."),
      h("label", null, "Records, one per line", records),
      h("p", null, "A single record carries an ", h("code", null, "Idempotency-Key"), ". These examples send the first line."),
      h("div", { class: "links" }, buttons.slice(0, withKeys.length)),
      h("p", null, "A producer gives each of its records a sequence number. These examples send all lines as a batch."),
      h("div", { class: "links" }, buttons.slice(withKeys.length))));
  async function load() {
    hint.hidden = await hasScope("admin", topicPrefix);
    examples.hidden = !hint.hidden;
  }
  return view({ title: "Try it", load }, hint, examples, status, answers);
}
