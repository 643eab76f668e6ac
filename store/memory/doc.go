// Package memory is the reference model of a storage engine: the simplest implementation of the interfaces in
// package store, except that its data is lost when the process ends. Read it to learn what an engine has to do,
// starting at [Store.Commit] in commit.go. Tests compare other engines with it.
//
// The engine consists of maps and slices under one mutex, which exported methods take and most unexported
// helpers expect to be held. It has no caches and no background work, and prefers obvious code to fast code:
//
//   - A producer's expiry is computed on access from the arrival time of its last batch, so it is exact to the
//     millisecond.
//   - Retention is applied only by [Store.Sweep].
//   - A change wakes all blocked calls, and each checks its own condition again.
//   - A batch that arrives before its predecessors is rejected immediately, not held for reordering.
package memory
