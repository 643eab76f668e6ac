import type { Job } from "./job.js";
export declare function workerNames(member: string | undefined, count: number): string[];
/**
 * Lets a restarted program have its partitions back at once. Call it before the job's first claim. If the earlier process is still
 * running, it loses its current leases, and then shares the work with this one.
 *
 * One of the leased records may have crashed the earlier process. The server splits such partitions among later claims, so that the
 * record cannot block all of them again. It does so only if their name is released by a claim for no partitions.
 */
export declare function releaseEarlierLeases(job: Job, member: string): Promise<void>;
