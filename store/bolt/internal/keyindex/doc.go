// Package keyindex remembers idempotency keys, and finds out quickly whether one has been used.
//
// Memory cannot hold all idempotency keys, and in one tree sorted by hash, each new key would change a page of its
// own. So the index is log-structured:
//
//   - The recent keys are in memory (table.go), and in the file in the order of arrival.
//   - When there are 6 MiB of them, a checkpoint flushes them: it writes them as slices instead, sorted by hash
//     (slice.go), and memory drops them. Keys with different lifetimes get different slices, because a slice is
//     deleted as a whole when its last key has expired.
//   - Of a slice, memory has only a Bloom filter (filter.go), which rules out most other keys.
//   - The slices are in a trie of hashes (trie.go). New ones arrive at its root. When a node has eight, they are
//     merged in the background, and split among its eight children by the next three bits of the hash (merge.go).
//
// A look-up follows one path, with up to seven filters on each level, and eight times the keys add one level. Slices
// keep their size on the way down, so a merge takes the same time, memory and space however many keys there are.
//
// A request searches the slices before it queues. The committer searches memory, and the slices that were flushed in
// between: thanks to the filters, it almost never has to read the file.
//
// The package starts no work by itself. The store decides when keys are written and merged, and lends it an [Env].
package keyindex
