// Package bolt is the embedded storage engine. It consists of a journal, a bbolt file, and one goroutine
// that makes all changes, the committer.
//
// The journal has all changes since the last checkpoint. Memory has the current state. The file is only
// written by checkpoints.
//
// # The path of an append
//
// [Store.Commit] makes the checks that do not depend on other appends, queues a request, and waits. The
// committer (commit.go, from top to bottom) gathers all waiting requests into a group and decides each
// of them (decide.go). Deciding changes nothing. It adds records to the group that describe the changes.
// The group is written to the journal as one frame, with one write and one fdatasync. From then on it
// has happened, and apply (apply.go) makes all of it visible at once. Then the callers get their
// answers.
//
// Every change of the store takes this path: topics, trims, erasures, expiries, blocks of producer ids, closed
// segments, snapshots. Appends, positions, claims, settings and new topics share groups, so deciding one of them
// takes into account what the group has planned (group.go). Every other change gets a group of its own.
//
// # Invariants
//
//   - A group has happened when its frame is synced. Before that, none of it is visible.
//   - The committer waits for the file only if too much is pending. It reads the file only for an
//     idempotency key that was written there a moment ago (keyindex.go).
//   - apply makes no decisions and reads no clock. A start applies the same records (recover.go).
//   - After each checkpoint, the file has everything up to some group, and nothing of later ones. Only
//     snapshots may be missing, if the disk has no room for them.
//   - A batch stays in memory until the file has it. Readers get the list of recent batches first and
//     begin their transaction second, so they find every batch in one of the two (read.go).
//   - The bytes of a batch never change after it is queued, even if its caller has given up.
//   - After a failed write or sync, nothing more is written until a restart, because the system may
//     treat pages as written that never reached the disk. A full disk is noticed before anything is
//     written, and only causes refusals.
//
// # Producers
//
// The state of a partition's producers (producers.go) follows from the events in its history. A snapshot
// (snapshot.go) is that state after some event. A start loads the newest one and replays the events
// after it. So older snapshots and the history stay until the file has a newer snapshot. Nothing that
// happens often walks over all producers.
//
// # Topics
//
// Nothing that happens often walks over all topics either. apply keeps them in order (catalog.go) and keeps the totals
// (stats.go). Retention and expiry look only at partitions that have changed or whose time has come (maintain.go).
//
// # Tidying
//
// An erasure only notes ranges of offsets, which reads skip (erase.go, holes.go). A goroutine of its own removes erased
// and trimmed records from the file, compresses runs of batches into packs (pack.go), wipes the journal, and punches
// free pages out of the file. tidy.go has the steps of such a round.
//
//   - apply notes the work (backlog.go), so a round never searches for any. Work is forgotten only after the last step.
//   - Rows are read and compressed outside of write transactions, and replaced by a checkpoint (chores.go). If that
//     fails for lack of room or on a damaged page, the checkpoint is written without them.
//   - A row is verified before it is rewritten, so damage never gets a valid checksum.
//   - A record that the file lacks is a hole only if it has been erased. A read that misses one looks at the erased
//     ranges again, and otherwise reports damage.
//   - Every transaction goes through view or update, because punching has to know all readers and exclude all
//     writers (punch.go).
//
// # A second copy
//
// The groups of a store can be copied to a log, from which other directories follow it (replica.go). A checkpoint then
// waits until the log has its groups.
//
// FORMAT.md describes the file, and clock.go how time is counted.
package bolt
