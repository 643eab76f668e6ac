// Package pid owns the store's producer IDs (PIDs): which ones have been issued, to whom, and which of them
// belong to a name.
//
// Its one promise is that no ID is issued twice. If two producers shared an ID, identical records from one would
// be dropped as retries of the other. Three rules keep that promise:
//
//   - IDs come from blocks, as in Kafka (KIP-730). A block is durable before its first ID is issued, so
//     issuing an ID needs no disk write ([Allocator.Reserve], [Allocator.Issue]).
//   - The disk does not record which IDs of a block were issued, so a restart skips the rest of every block
//     ([Allocator.MarkAllIssued]).
//   - A disk snapshot or a backup lacks the newest blocks, and a store that replaces a lost one lacks them all. So
//     every store skips a large random number of IDs after startup ([Allocator.Reserve], [SkipAfterRestore]).
//
// [Registry] adds the named producers to the [Allocator]. bookmarks.go defines the rows of their bookmarks.
//
// The package takes no locks. Store.mu guards the registry. Only the commit loop changes it, under the write
// lock, and so may read it without a lock. Any goroutine may call the other methods under the read lock. That
// includes Issue, which advances an atomic counter.
package pid
