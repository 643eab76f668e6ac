// Package replica replicates a [bolt.Store] synchronously to a bucket in an object store, and lets a standby
// take over when the primary fails. It guarantees that every acknowledged write, and every record that a reader
// has seen, is in the bucket. The guarantee relies on conditional writes and consistent reads, never on clocks.
// The API and the manual call the primary the "writer".
//
// The bucket holds a replication log of the store's commit groups, and base backups from which to replay that
// log. The number of a log object is called its slot.
//
//	log/<slot>             log objects, numbered consecutively and never overwritten
//	base/<slot>-<sha256>   a base backup, which contains no commit group beyond that slot
//	probe/<random>         temporary objects that test the bucket
//
// Start reading at [Server.Lead] in server.go. Every [Server] starts as a standby that replays the log
// (follower.go). It takes over by creating a fence object in the next slot. The old primary needs that same
// slot for its next write, which therefore fails. Fence objects are never deleted.
//
// The primary uploads commit groups one log object at a time (uploader.go), and its [Gate] delays each result
// until the data behind it is replicated (gate.go, gate_wait.go). In the background, it uploads base backups
// (maintenance_backup.go) and deletes expired objects (maintenance_cleanup.go).
//
// Three safeguards limit the harm from a faulty object store. The primary reads its log objects back (verify.go), and
// verifies the newest ones again after an outage (audit.go). After a crash, it keeps its write-ahead log until the
// bucket contains all of it (follower_journal.go).
//
// This package is an implementation detail of oncelog, and can change in any release.
package replica
