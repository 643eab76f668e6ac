export async function fetchLimits(server, deadline, signal) {
    const response = await server.call("GET", "/limits", { expectsField: "maxBodyBytes", deadline, signal });
    const isStream = (topic) => (response.streamPrefixes ?? []).some(({ prefix }) => topic.startsWith(prefix));
    const capabilities = new Set(response.capabilities);
    return {
        isGateway: response.isGateway === true,
        takesPositions: capabilities.has("positions"),
        maxDoneRanges: response.maxDoneRanges,
        isStream,
        newPartitions: (topic) => (isStream(topic) ? 1 : (response.autoCreateTopics ?? 0)),
    };
}
