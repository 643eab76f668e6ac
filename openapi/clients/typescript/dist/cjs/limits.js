"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.fetchLimits = fetchLimits;
// Asks a server for its capabilities and limits, with GET /limits.
const errors_js_1 = require("./errors.js");
async function fetchLimits(server, deadline, signal) {
    const response = await server.call("GET", "/limits", { member: "maxBodyBytes", deadline, signal });
    const isStream = (topic) => (response.streamPrefixes ?? []).some(({ prefix }) => topic.startsWith(prefix));
    const capabilities = new Set(response.capabilities);
    return {
        closesTopics: capabilities.has("streams"),
        // Only a gateway has "done" without "streams".
        isGateway: capabilities.has("done") && !capabilities.has("streams"),
        takesPositions: capabilities.has("positions"),
        releasesByGeneration: capabilities.has("release"),
        commitsWithin: capabilities.has("commit-within"),
        maxDoneRanges: response.maxDoneRanges,
        isStream,
        require(capability, feature) {
            if (capabilities.has(capability))
                return;
            const detail = `the server does not support ${feature}: its /limits lacks the capability "${capability}"`;
            throw new errors_js_1.OncelogError({ code: "unsupported", detail, outcome: "not-applied", retryable: false }, 501);
        },
        newPartitions: (topic) => (isStream(topic) ? 1 : (response.autoCreateTopics ?? 0)),
    };
}
