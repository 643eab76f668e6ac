// Brings the troubles of one producer to the top of its page.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */
/** @typedef {components["schemas"]["Refusal"]} Refusal */
/** @typedef {components["schemas"]["PartitionProducer"] & {refused: Refusal[], gaps: Finding[]}} Position */

import { count, range } from "./format.js";
import { partitionName } from "./partition-lines.js";
import { compareNames } from "./view.js";

/**
 * Returns a producer's partitions, each with its refusals and the findings about its gaps. Those with a current problem
 * come first, then those that have had one, and then the rest.
 * @param {components["schemas"]["Producer"]} producer
 * @param {Finding[]} findings those about this producer
 * @returns {Position[]}
 */
export function troubledFirst(producer, findings) {
  const gapsIn = (/** @type {string} */ name) => findings.filter((f) => f.code === "out-of-order-sequence" && partitionName(f) === name);
  const refusalsIn = (/** @type {string} */ name) => producer.rejected.filter((r) => partitionName(r) === name);
  const withOpenFinding = new Set(findings.filter((f) => f.level !== "over").map(partitionName));

  const rank = (/** @type {Position} */ p) => {
    if (owedRanges(p).length > 0 || withOpenFinding.has(partitionName(p))) {
      return 0;
    }
    const { outOfOrder, fenced, reused } = p.counters;
    return p.refused.length > 0 || p.held !== undefined || outOfOrder + fenced + reused > 0 ? 1 : 2;
  };

  return producer.partitions.map((p) => ({ ...p, refused: refusalsIn(partitionName(p)), gaps: gapsIn(partitionName(p)) }))
    .sort((a, b) => rank(a) - rank(b) || compareNames(a.topic, b.topic) || a.partition - b.partition);
}

/**
 * Returns the sequences that were refused because of a gap, and have not been stored since, as ascending ranges.
 * @param {{epoch: number, lastSeq: number, refused?: Refusal[]}} position
 * @returns {{baseSeq: number, lastSeq: number}[]}
 */
export function owedRanges({ epoch, lastSeq: lastStored, refused = [] }) {
  const owed = refused.filter((r) => r.code === "out-of-order-sequence" && r.epoch === epoch && r.lastSeq > lastStored);
  /** @type {{baseSeq: number, lastSeq: number}[]} */
  const ranges = [];
  for (const { baseSeq, lastSeq } of owed.sort((a, b) => a.baseSeq - b.baseSeq)) {
    const previous = ranges.at(-1);
    if (previous !== undefined && baseSeq <= previous.lastSeq + 1) {
      previous.lastSeq = Math.max(previous.lastSeq, lastSeq);
    } else {
      ranges.push({ baseSeq: Math.max(baseSeq, lastStored + 1), lastSeq });
    }
  }
  return ranges;
}

/**
 * Returns how many gaps a producer's findings and refusals show at least. Each gap has one finding at most, but can
 * have many refusals.
 * @param {Finding[]} findings those about this producer
 * @param {Refusal[]} refusals
 * @returns {number}
 */
export function countListedGaps(findings, refusals) {
  const isGap = (/** @type {{code: string}} */ { code }) => code === "out-of-order-sequence";
  return Math.max(findings.filter(isGap).length, new Set(refusals.filter(isGap).map(partitionName)).size);
}

/**
 * Returns whether a producer has no state any more, although a refusal shows that it has stored batches.
 * @param {components["schemas"]["Producer"]} producer
 * @returns {boolean}
 */
export function hasExpired({ partitions, rejected }) {
  return partitions.length === 0 && rejected.some((r) => r.code === "producer-expired" || (r.expectedSeq ?? 0) > 0);
}

/**
 * Says which batch was refused. For a fenced batch, it also names the epoch that had replaced the batch's own.
 * @param {Refusal} refusal
 * @returns {string}
 */
export function describeRefusal({ code, topic, partition, epoch, currentEpoch, baseSeq, lastSeq }) {
  const batch = `${baseSeq === lastSeq ? "Sequence" : "Sequences"} ${range(baseSeq, lastSeq)}, epoch ${count(epoch)}, to "${topic}/${partition}"`;
  if (code !== "producer-fenced" || currentEpoch === undefined || currentEpoch <= epoch) {
    return batch;
  }
  return `${batch}. The newer epoch ${count(currentEpoch)} had already taken over.`;
}

/**
 * Returns the findings for which the server lists no refused batch. It lists only the latest few, forgets them at a
 * restart, and leaves out fenced writes that have no sequence numbers.
 * @param {Finding[]} findings those about this producer
 * @param {Refusal[]} refusals
 * @returns {Finding[]}
 */
export function findingsWithoutRefusal(findings, refusals) {
  return findings.filter((f) => !refusals.some((r) => r.code === f.code && partitionName(r) === partitionName(f)));
}
