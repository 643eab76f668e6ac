/** Offsets from the first to the last, both included. Lists of them ascend. */
export type Range = [first: number, last: number];
/** What a commit says: all offsets before `nextOffset` are done, and so are those in `done`. */
export interface Progress {
    nextOffset: number;
    done: Range[];
}
/** Reads a text such as "12-40,42". */
export declare function parseRanges(text?: string): Range[];
export declare const formatRanges: (ranges: Range[]) => string;
/** Returns the index of the first item for which `isReached` holds, as it must for all later ones; or else the length. */
export declare function search<T>(items: T[], isReached: (item: T) => boolean): number;
/** Tells whether one of the ranges has all offsets from `first` to `last`. */
export declare function covers(ranges: Range[], first: number, last?: number): boolean;
/** Returns the ranges that are new or have grown. They stay whole, so they are never more than the server takes. */
export declare const changedSince: (ranges: Range[], earlier?: Range[]) => Range[];
