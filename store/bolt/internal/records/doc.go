// Package records reads and writes the bbolt bucket that holds the records of all partitions. Start reading at
// [Cursor.Parts] in cursor.go.
//
// Each row of the bucket is either a batch as it was appended, or a [Pack] of consecutive batches that are
// compressed together. [Holes] are the offsets whose records were erased or trimmed. A row may still contain
// such records, so a [Cursor] filters them out and returns each remaining [Part]. Online compaction collects
// those parts in a [Run], and replaces the original rows with the run's pack.
//
// A [Pacer] and a [Backoff] advise when compression is worth its time, and a [Progress] records what is left.
//
// The caller decides when to read and compact, and provides the transactions.
package records
