// What a server can do. Older ones refuse the parameters that they do not know.
import type { Schemas, Server } from "./server.js";

export interface Limits {
  closesTopics: boolean;
  isStream(topic: string): boolean;
  /** Returns the number of partitions with which an append creates a missing topic; 0 if it does not. */
  newPartitions(topic: string): number;
}

export async function askLimits(server: Server, deadline: number, signal?: AbortSignal): Promise<Limits> {
  const answer = await server.call<Partial<Schemas["Limits"]>>("GET", "/limits", { member: "maxBodyBytes", deadline, signal });
  const isStream = (topic: string) => (answer.streamPrefixes ?? []).some(({ prefix }) => topic.startsWith(prefix));
  return {
    closesTopics: answer.capabilities?.some((name: string) => name === "streams") ?? false,
    isStream,
    newPartitions: (topic) => (isStream(topic) ? 1 : (answer.autoCreateTopics ?? 0)),
  };
}
