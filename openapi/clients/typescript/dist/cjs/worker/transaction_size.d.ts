import { type Outgoing } from "../record.js";
import type { Job } from "./job.js";
export declare const maxCommits = 1000;
/** The handled records of one partition, with the results of each. */
interface Source {
    lease: {
        partition: number;
    };
    results: Outgoing[][];
}
/** Sources that fit into one transaction, or a single source with the number of its records in each of several transactions. */
export type Group<T> = {
    together: T[];
} | {
    alone: T;
    counts: number[];
};
/** Divides sources into groups that keep to the limits. No source is in two groups, so the groups can be committed in parallel. */
export declare function splitForTransactions<T extends Source>(job: Job, sources: T[]): Promise<Group<T>[]>;
export {};
