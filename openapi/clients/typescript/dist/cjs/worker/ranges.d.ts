/** The offsets from `first` to `last`, both included. Lists of ranges are in ascending order. */
export type Range = [first: number, last: number];
/** What a commit says: all offsets before `nextOffset` are done, and so are those in `done`. */
export interface Progress {
    nextOffset: number;
    done: Range[];
}
/** Parses a text such as "12-40,42". */
export declare function parseRanges(text?: string): Range[];
export declare const formatRanges: (ranges: Range[]) => string;
/**
 * Returns the index of the first item for which `isReached` holds, or the length if there is none. This is a binary search, so
 * `isReached` must also hold for all later items.
 */
export declare function search<T>(items: T[], isReached: (item: T) => boolean): number;
/** Tells whether one of the ranges has all offsets from `first` to `last`. */
export declare function covers(ranges: Range[], first: number, last?: number): boolean;
/**
 * Returns the ranges that are new or have grown since `earlier`. A range that has grown is returned whole, because its new parts
 * could be several ranges, and their number could exceed the server's limit.
 */
export declare const changedSince: (ranges: Range[], earlier?: Range[]) => Range[];
