// Package store defines the types and errors of oncelog's storage, and the interfaces that a
// storage engine implements.
//
// # What you need of it
//
// To talk to a server, you need nothing from here: use package producer.
//
// To run the server inside your own program, open an engine with bolt.Open, give it to
// server.Server.Serve, and close it after the server has stopped. The example of
// server.Server.Listen does that.
//
// To use an engine without HTTP, create a topic through [Topics], append with [Engine.Commit],
// and read with [Engine.Read]. Package store/batch encodes and decodes the records. A failure is an
// [*Error], whose code says what went wrong.
//
// The rest of the package is for those who write an engine or a decorator.
//
// # Engines
//
// There are three engines. store/bolt is the embedded one, store/kafka is a gateway to a Kafka
// cluster, and store/memory is a simple model in memory. store/storetest has the tests that all
// of them must pass.
//
// All engines implement [Engine], which is small. Optional features are separate interfaces,
// called capabilities, such as [Consumers], [Eraser], [Streams] and [Writers]. [As] finds them.
//
// A decorator wraps an engine and is an engine itself. From the inside out, a server has these:
//
//   - store/repeat compares a retry with the stored records. A gateway does that itself.
//   - store/reorder holds batches that arrive too early.
//   - store/observe counts the outcomes of appends.
//   - The gate of store/replica holds each answer until a bucket has its changes, if there is a bucket.
//
// # Terms
//
// A topic has one or more partitions; the number can grow but not shrink. A partition is a log:
// its records have the offsets 0, 1, 2, … and never change, but an erased record leaves a hole.
// Clients append records in batches, which are stored atomically. All records below the high
// watermark are durable and visible. In an embedded engine there are none above it, so the high
// watermark is also the offset of the next record. The earliest offset is that of the oldest record
// that retention and trimming have not deleted.
//
// A unit is committed atomically. It consists of one append, or of several appends to different
// partitions, and may have conditions.
//
// An idempotent append has a producer id, an epoch and the sequence of its first record. For each
// partition and producer, the engine remembers the last batches, and package sequence compares
// each append with them. This state is kept when records are deleted. If a producer is idle for
// the topic's ProducerExpiryMs, its state is replaced with a tombstone, and it can continue only
// with a higher epoch.
//
// A segment is a part of a partition; retention deletes whole segments. A snapshot contains the
// producer state at an offset. Recovery loads the newest valid snapshot and replays the batch
// headers after it.
//
// # Guarantees of every engine
//
// A unit is acknowledged only when it would survive a power failure. All of its effects become
// visible together, and not before that. A unit that is refused or fails changes nothing.
package store
