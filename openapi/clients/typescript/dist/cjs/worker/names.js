"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.workerNames = workerNames;
exports.releaseEarlierLeases = releaseEarlierLeases;
// Names the workers of a job, and releases the leases that an earlier process has left under the same `member`.
//
// A claim ends all leases of its name, so two processes that claimed under the same names would keep fencing each other. Each job
// therefore numbers its workers from a random start, as in "MEMBER-48213". members.ts adds the rest of a name.
const json_js_1 = require("../json.js");
const server_js_1 = require("../server.js");
function workerNames(member, count) {
    const prefix = member ?? (0, json_js_1.randomName)();
    const first = Number.parseInt((0, json_js_1.randomName)().slice(0, 7), 16); // programs may seed or mock Math.random
    return Array.from({ length: count }, (_, n) => `${prefix}-${first + n}`);
}
/**
 * Lets a restarted program have its partitions back at once. Call it before the job's first claim. If the earlier process is still
 * running, it loses its current leases, and then shares the work with this one.
 *
 * One of the leased records may have crashed the earlier process. The server splits such partitions among later claims, so that the
 * record cannot block all of them again. It does so only if their name is released by a claim for no partitions.
 */
async function releaseEarlierLeases(job, member) {
    const { server, claim, stop } = job;
    const url = (0, server_js_1.path)("topics", job.topic, "consumers", job.consumer);
    const request = { deadline: Infinity, signal: stop };
    // After an error, the first claim creates the consumer, or reports what is wrong.
    const consumer = await server.call("GET", url, { ...request, expectsField: "partitions" }).catch(() => { });
    const holders = new Set(consumer?.partitions.map(({ holder }) => holder ?? ""));
    const ownNames = [...holders].filter((holder) => holder.match(/^(.*)-\d+\.\d+$/)?.[1] === member);
    const release = (name) => {
        const body = JSON.stringify({ member: name, maxPartitions: 0, from: claim.from, untilClosed: claim.untilClosed });
        return server.call("POST", `${url}/claim`, { ...request, expectsField: "claims", body });
    };
    await Promise.allSettled(ownNames.map(release)); // if a release fails, its leases expire
}
