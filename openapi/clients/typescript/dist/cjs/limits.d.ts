import type { Server } from "./server.js";
import type { Deadline } from "./transport/deadline.js";
export interface Limits {
    closesTopics: boolean;
    isGateway: boolean;
    commitsWithin: boolean;
    takesPositions: boolean;
    releasesByGeneration: boolean;
    maxDoneRanges: number | undefined;
    isStream(topic: string): boolean;
    /** Throws "unsupported" unless the server has the capability that a feature needs. */
    require(capability: string, feature: string, release?: string): void;
    /** Returns the number of partitions with which an append creates a missing topic; 0 if it does not. */
    newPartitions(topic: string): number;
}
export declare function fetchLimits(server: Server, deadline: Deadline, signal?: AbortSignal): Promise<Limits>;
