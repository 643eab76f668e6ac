// Package producers owns the producer state of one partition and its snapshots. That state is how the store tells
// a retry from a new batch. Package sequence has the rules for a single producer.
//
// The state is a function of the partition's history: [State.Apply] is the only way to change it, and reads no
// clock. Replaying the whole history at each startup would be slow, so [Snapshots] saves the state now and then,
// as Kafka does. [Snapshots.Recover] loads the latest snapshot and replays only the events after it.
//
// A snapshot goes through these steps:
//
//  1. [Snapshots.Take] clones the state's copy-on-write [Table], which is cheap at any size.
//  2. The next checkpoint calls [Snapshot.Encode] while appends continue, and writes the chunks.
//  3. [Snapshots.MarkSaved] frees the clone. If the disk had no space, [Snapshots.Discard] does.
//  4. [Snapshots.Prune] deletes the snapshot once neither clients nor recovery need it.
//
// The package takes no locks. Store.mu guards State and Snapshots. Only the commit loop changes a State, so it
// may read one without the lock. Checkpoints change Snapshots too, so even the commit loop needs the lock for
// those. A copy of a [Snapshot] needs no lock.
package producers
