// Parses, formats and searches ranges of offsets. A concurrent worker finishes records out of order. So besides the position,
// which is the first unfinished offset, its commits list the ranges of later offsets that are done.

/** The offsets from `first` to `last`, both included. Lists of ranges are in ascending order. */
export type Range = [first: number, last: number];

/** What a commit says: all offsets before `nextOffset` are done, and so are those in `done`. */
export interface Progress {
  nextOffset: number;
  done: Range[];
}

/** Parses a text such as "12-40,42". */
export function parseRanges(text = ""): Range[] {
  return (text ? text.split(",") : []).map((range) => {
    const [first, last = first] = range.split("-");
    return [Number(first), Number(last)];
  });
}

export const formatRanges = (ranges: Range[]): string => ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join();

/**
 * Returns the index of the first item for which `isReached` holds, or the length if there is none. This is a binary search, so
 * `isReached` must also hold for all later items.
 */
export function search<T>(items: T[], isReached: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isReached(items[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Tells whether one of the ranges has all offsets from `first` to `last`. */
export function covers(ranges: Range[], first: number, last = first): boolean {
  const range = ranges[search(ranges, ([, end]) => end >= last)];
  return range !== undefined && range[0] <= first;
}

/**
 * Returns the ranges that are new or have grown since `earlier`. A range that has grown is returned whole, because its new parts
 * could be several ranges, and their number could exceed the server's limit.
 */
export const changedSince = (ranges: Range[], earlier: Range[] = []): Range[] => ranges.filter(([first, last]) => !covers(earlier, first, last));
