import { type Outgoing } from "../record.js";
import type { Job } from "./job.js";
/** The server's limit on the commits of one transaction. */
export declare const maxCommits = 1000;
/** The handled records of one partition, with the results of each. */
interface Source {
    lease: {
        partition: number;
    };
    results: Outgoing[][];
}
/**
 * Either sources that fit into one transaction `together`, or one source that needs several transactions `alone`. `counts` says
 * how many of its handled records each of those commits.
 */
export type Group<T> = {
    together: T[];
} | {
    alone: T;
    counts: number[];
};
/** Divides sources into groups that keep to the limits. No source is in two groups, so the groups can be committed in parallel. */
export declare function splitForTransactions<T extends Source>(job: Job, sources: T[]): Promise<Group<T>[]>;
export {};
