// Package bolt is the embedded storage engine. It consists of a journal, a bbolt file, and one goroutine
// that decides all changes, the committer.
//
// [Open] opens a data directory as a [Store]. [Check], [Compact] and [Restore] work on a directory that no
// process has open. A store can have a second copy in a log: see [Attach], [Replica] and [Follower].
//
// Before you change this package, read DESIGN.md beside this file. It has the goroutines, the order of the locks,
// the rules that the engine keeps, and the reasons for its design. FORMAT.md describes the bytes on disk.
package bolt
