// Asks a server for its capabilities and limits, with GET /limits. The client checks them before it uses a newer feature, because
// older servers refuse or ignore the parameters that they do not know.
import { OncelogError } from "./errors.js";
export async function fetchLimits(server, deadline, signal) {
    const response = await server.call("GET", "/limits", { member: "maxBodyBytes", deadline, signal });
    const isStream = (topic) => (response.streamPrefixes ?? []).some(({ prefix }) => topic.startsWith(prefix));
    const capabilities = new Set(response.capabilities);
    return {
        closesTopics: capabilities.has("streams"),
        // Only a gateway has "done" without "streams". Every release of a single server with "done" has both.
        isGateway: capabilities.has("done") && !capabilities.has("streams"),
        takesPositions: capabilities.has("positions"),
        releasesByGeneration: capabilities.has("release"),
        commitsWithin: capabilities.has("commit-within"),
        maxDoneRanges: response.maxDoneRanges,
        isStream,
        require(capability, feature, release = "0.5") {
            if (capabilities.has(capability))
                return;
            const detail = `the server does not support ${feature}: its /limits lacks the capability "${capability}"; upgrade it to oncelog ${release} or newer`;
            throw new OncelogError({ code: "unsupported", detail, outcome: "not-applied", retryable: false }, 501);
        },
        newPartitions: (topic) => (isStream(topic) ? 1 : (response.autoCreateTopics ?? 0)),
    };
}
