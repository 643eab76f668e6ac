// Package records reads and writes the bucket that has the records of all partitions.
//
// A row of that bucket is a batch as it was appended, or a [Pack]: consecutive batches, compressed together. [Holes] are
// the offsets whose records were erased or trimmed. A row may still have such records, so a [Cursor] cuts them out and
// returns each [Part] that is left. Tidying collects the same parts in a [Run], and replaces the rows by its pack.
//
// The package does not decide when any of that happens, and begins no transaction of its own accord.
package records
