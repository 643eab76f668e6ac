// Package keyindex stores idempotency keys, and quickly finds out whether a key has been used. Start reading at
// [Index] in index.go.
//
// The keys do not all fit in memory, and in a single B+ tree sorted by hash, each new key would dirty a
// different page. The index is therefore a log-structured merge (LSM) tree:
//
//   - Recent keys are in a memtable (memtable.go). They are also saved in the bbolt file in arrival order.
//   - When the memtable reaches 6 MiB, a checkpoint flushes it to sorted runs (sorted_run.go). A run is
//     immutable and sorted by hash, like an SSTable. Keys with very different TTLs go into separate runs,
//     because a run is deleted as a whole when its last key has expired.
//   - Only a run's Bloom filter (bloom_filter.go) stays in memory. It rules out most keys that are not in the
//     run.
//   - Runs are arranged in a trie by hash prefix (trie.go), and new ones enter at the root. When a node has
//     eight runs, they are merged in the background and split among its eight children by the next three bits
//     of the hash (merge.go).
//   - A run is rewritten if many of its keys belong to deleted topics (deleted_topics.go).
//
// A lookup follows one path through the trie, and tests up to seven filters per level. Eight times as many keys
// add one level. Runs are about the same size at every level, so the time, memory and disk space for one merge
// do not depend on the total number of keys.
//
// A request searches the runs before it joins the commit queue. The commit loop then searches only the memtable
// and any runs flushed in the meantime. Thanks to the Bloom filters, it almost never reads from disk.
//
// The package starts no background work. The store decides when keys are written and merged, and supplies the
// dependencies in an [Env].
package keyindex
