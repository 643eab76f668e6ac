// Package replica keeps a second copy of a [bolt.Store] in a bucket. It makes one promise: a success is in the bucket,
// and so is every record that a reader has seen. That rests on conditional writes and consistent reads, never on a clock.
//
// The bucket has a log of the store's groups, and bases from which to replay it:
//
//	log/<slot>             consecutive numbers; no object is ever overwritten
//	base/<slot>-<sha256>   a backup, which has no group beyond that slot
//	probe/<random>         for a moment, to test the bucket
//
// Every [Server] begins as a follower of the log (follow.go). It takes over by creating a fence in the next slot, which
// is the one that the old writer needs, and fences are never deleted (server.go). The writer copies groups in rounds
// (rounds.go), and its [Gate] holds each result until a round has made it safe (gate.go). Now and then it uploads a base
// (newbase.go) and deletes what no restore needs any more (cleanup.go). In case the bucket breaks its promise, the writer
// also reads its slots back (verify.go), and after a kill it keeps its journal until the log has all of it (journal.go).
package replica
