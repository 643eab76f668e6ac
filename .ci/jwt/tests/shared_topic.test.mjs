// The guide's recipe in which users and devices write to one topic, with a worker behind it.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { decodeJwt } from "jose";
import { codeBlock, guide, shell, start, storedValues, until } from "./harness.mjs";
import { constantRenewal, newProfile, startBrowser, startSite } from "./site.mjs";

const recipe = "One topic for all users and devices";
const topic = "inbox.events";

/** Turns a diff into replacements. Each of its paragraphs has a line to remove, and may have one to add. */
function editsOf(diff) {
  const paragraphs = diff.trimEnd().split("\n\n").map((paragraph) => paragraph.split("\n"));
  return Object.fromEntries(paragraphs.map(([removed, added = "+"]) => [removed.slice(1), added.slice(1)]));
}

/** Starts the guide's worker. Returns the list to which the lines of its output are added. */
function startWorker(t, { folder, serverAddress }, edits = {}) {
  writeFileSync(join(folder, "worker.mjs"), codeBlock("Process the records", "js", { ...serverAddress, ...edits }));
  const lines = [];
  createInterface({ input: start(t, folder, "node worker.mjs 2>&1").child.stdout }).on("line", (line) => lines.push(line));
  return lines;
}

test("users and devices share a topic", { timeout: 1_200_000 }, async (t) => {
  const site = await startSite(t, {
    recipe,
    backendEdits: { "await createNotesTopic(user);": "" },
    pageEdits: { ...editsOf(codeBlock("Send from the page", "diff")), ...constantRenewal },
  });
  await shell(site.folder, `export ONCELOG_URL=${site.url}\n${codeBlock("Create the topics", "sh")}`);
  const printed = startWorker(t, site);
  const untilPrinted = (line) => until(`the worker to print ${line}`, () => printed.includes(line));
  const browser = await startBrowser(t);

  await t.test("the worker prints who sent each record", async (t) => {
    const tab = await (await newProfile(t, browser, site, "anna")).openTab();
    await tab.save("milk");
    await tab.untilAllSent();
    const device = codeBlock("Send from a device", "sh", site.serverAddress);
    assert.equal(JSON.parse(await shell(site.folder, device)).duplicate, false);
    assert.equal(JSON.parse(await shell(site.folder, device)).duplicate, true);

    const promised = Array.from(guide.matchAll(/worker prints `(.*?)`/g), ([, line]) => line);
    await until("two lines from the worker", () => printed.length >= 2);
    assert.deepEqual(printed.toSorted(), promised.toSorted());
  });

  await t.test("a user can only append, and only with their own key", async () => {
    const user = site.clientOf("17");
    for (const key of ["user:anna", "device:17", undefined]) {
      await assert.rejects(user.append(topic, "wrong key", { key }), { code: "forbidden" });
    }
    await assert.rejects(user.append("failed.events", "wrong topic", { key: "user:17" }), { code: "forbidden" });
    await assert.rejects(storedValues(user, topic), { code: "forbidden" });
    await assert.rejects(user.deleteTopic(topic), { code: "forbidden" });
  });

  await t.test("another user signs in before a retry", async (t) => {
    const { openTab, signIn } = await newProfile(t, browser, site, "carl");
    const carl = await openTab();
    await carl.setFault("responses are lost");
    await carl.save("stored");
    await carl.save("waiting");
    await carl.untilBatch("a stored batch", ({ status }) => status < 300);

    // The second token request shows that the attempt after the first one has ended.
    await signIn("dora");
    await carl.page.evaluate("tokenRequests = 0");
    await until("two more attempts", () => carl.page.evaluate("tokenRequests >= 2"));
    const senders = (await carl.batches()).map(({ token }) => decodeJwt(token.replace("Bearer ", "")).sub);
    assert.deepEqual(new Set(senders), new Set(["carl"]));
    await carl.setFault("");

    const dora = await openTab();
    await dora.save("hers");
    await untilPrinted('user:dora "hers"');

    await signIn("carl");
    await untilPrinted('user:carl "waiting"');
    assert.deepEqual(printed.filter((line) => /carl|dora/.test(line)), ['user:carl "stored"', 'user:dora "hers"', 'user:carl "waiting"']);
  });

  await t.test("invalid values do not hold up the worker", async () => {
    const ben = site.clientOf("ben");
    const invalid = [new Uint8Array([255, 0]), null, { toString: 1 }];
    await Promise.all([...invalid, "valid"].map((value) => ben.send(topic, value, { key: "user:ben" })));

    await untilPrinted('user:ben "valid"');
    assert.equal(printed.filter((line) => line === "skipped an invalid record from user:ben").length, invalid.length);
    assert.deepEqual(await storedValues(site.admin, "failed.events"), []);
  });
});

test("dead letters are retried where users cannot append", { timeout: 600_000 }, async (t) => {
  const site = await startSite(t, { recipe, backendEdits: { "await createNotesTopic(user);": "" } });
  const runSection = (heading) => shell(site.folder, `export ONCELOG_URL=${site.url}\n${codeBlock(heading, "sh")}`);
  await runSection("Create the topics");
  const anna = site.clientOf("anna");
  await anna.append(topic, "milk", { key: "user:anna" });

  startWorker(t, site, { "console.log(": "throw new Error(", "concurrency: 16": "maxAttempts: 1" });
  await until("the dead letter", async () => (await site.asAdmin(`oncelog dead-letters list ${topic} inbox`)).includes("user:anna"));
  await runSection("Retry dead letters");

  const [, retryTopic] = codeBlock("Retry dead letters", "sh").match(/--to (\S+)/);
  await assert.rejects(anna.append(retryTopic, "not a retry", { key: "user:anna" }), { code: "forbidden" });
  const printed = startWorker(t, site, { [topic]: retryTopic });
  await until("the retried record", () => printed.includes('user:anna "milk"'));
});
