"use strict";
// Parses, formats and searches ranges of offsets. A concurrent worker finishes records out of order. So besides the position,
// which is the first unfinished offset, its commits list the ranges of later offsets that are done.
Object.defineProperty(exports, "__esModule", { value: true });
exports.changedSince = exports.formatRanges = void 0;
exports.parseRanges = parseRanges;
exports.search = search;
exports.covers = covers;
/** Parses a text such as "12-40,42". */
function parseRanges(text = "") {
    return (text ? text.split(",") : []).map((range) => {
        const [first, last = first] = range.split("-");
        return [Number(first), Number(last)];
    });
}
const formatRanges = (ranges) => ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join();
exports.formatRanges = formatRanges;
/**
 * Returns the index of the first item for which `isReached` holds, or the length if there is none. This is a binary search, so
 * `isReached` must also hold for all later items.
 */
function search(items, isReached) {
    let [low, high] = [0, items.length];
    while (low < high) {
        const middle = (low + high) >> 1;
        if (isReached(items[middle]))
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}
/** Tells whether one of the ranges has all offsets from `first` to `last`. */
function covers(ranges, first, last = first) {
    const range = ranges[search(ranges, ([, end]) => end >= last)];
    return range !== undefined && range[0] <= first;
}
/**
 * Returns the ranges that are new or have grown since `earlier`. A range that has grown is returned whole, because its new parts
 * could be several ranges, and their number could exceed the server's limit.
 */
const changedSince = (ranges, earlier = []) => ranges.filter(([first, last]) => !covers(earlier, first, last));
exports.changedSince = changedSince;
