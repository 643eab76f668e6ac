// Brings the troubles of one producer to the top of its page.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Finding"]} Finding */
/** @typedef {components["schemas"]["Refusal"]} Refusal */
/** @typedef {components["schemas"]["PartitionProducer"] & {refused?: Refusal}} Position */

import { count, range } from "./format.js";
import { partitionName } from "./partition-lines.js";
import { compareNames } from "./view.js";

/**
 * Returns a producer's partitions, each with its latest refusal. Those with a current problem come first, then those
 * that have had one, and then the rest.
 * @param {components["schemas"]["Producer"]} producer
 * @param {Finding[]} findings those about this producer
 * @returns {Position[]}
 */
export function troubledFirst(producer, findings) {
  const refusals = new Map(producer.rejected.toReversed().map((r) => [partitionName(r), r]));
  const withOpenFinding = new Set(findings.filter((f) => f.level !== "over").map(partitionName));

  const rank = (/** @type {Position} */ p) => {
    const hasGap = p.refused?.code === "out-of-order-sequence" && p.refused.epoch === p.epoch && p.refused.baseSeq > p.lastSeq + 1;
    if (hasGap || withOpenFinding.has(partitionName(p))) {
      return 0;
    }
    const { outOfOrder, fenced, reused } = p.counters;
    return p.refused !== undefined || p.held !== undefined || outOfOrder + fenced + reused > 0 ? 1 : 2;
  };

  return producer.partitions.map((p) => ({ ...p, refused: refusals.get(partitionName(p)) }))
    .sort((a, b) => rank(a) - rank(b) || compareNames(a.topic, b.topic) || a.partition - b.partition);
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
