export async function askLimits(server, deadline, signal) {
    const answer = await server.call("GET", "/limits", { member: "maxBodyBytes", deadline, signal });
    const isStream = (topic) => (answer.streamPrefixes ?? []).some(({ prefix }) => topic.startsWith(prefix));
    return {
        closesTopics: answer.capabilities?.some((name) => name === "streams") ?? false,
        isStream,
        newPartitions: (topic) => (isStream(topic) ? 1 : (answer.autoCreateTopics ?? 0)),
    };
}
